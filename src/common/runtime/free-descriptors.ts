/** Checks that enough file descriptors are free, where a missing one could not be handled. */
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'

/**
 * Opens as many descriptors as are needed, and closes them again.
 *
 * @throws Error with the code `EMFILE` where too few are left
 */
export function requireDescriptors(count: number): void {
  const held: number[] = []
  try {
    while (held.length < count) held.push(openSync(devNull, 'r'))
  } catch (cause) {
    const message = `fewer than ${count} file descriptors are left: raise the limit (ulimit -n)`
    throw Object.assign(new Error(message, { cause }), { code: 'EMFILE' })
  } finally {
    for (const descriptor of held) closeSync(descriptor)
  }
}
