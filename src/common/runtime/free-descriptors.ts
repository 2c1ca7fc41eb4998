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
    const { code } = cause as NodeJS.ErrnoException
    // A sandbox may deny or lack this file, which says nothing about descriptors.
    if (code !== 'EMFILE' && code !== 'ENFILE') return
    const limit = code === 'EMFILE' ? 'the limit (ulimit -n)' : "the system's limit of open files"
    const message = `fewer than ${count} file descriptors are left: raise ${limit}`
    throw Object.assign(new Error(message, { cause }), { code: 'EMFILE' })
  } finally {
    for (const descriptor of held) closeSync(descriptor)
  }
}
