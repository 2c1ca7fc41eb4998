/**
 * Checks for free file descriptors in advance, for code that could not handle running out of them.
 */
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'

/**
 * Checks that `count` file descriptors are free, by opening and closing that many.
 *
 * @throws Error with the code `EMFILE` if too few are left
 */
export function requireDescriptors(count: number): void {
  const held: number[] = []
  try {
    while (held.length < count) held.push(openSync(devNull, 'r'))
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    // Ignore other errors, which say nothing about descriptors: a sandbox may deny or lack the null
    // device.
    if (code !== 'EMFILE' && code !== 'ENFILE') return
    const limit = code === 'EMFILE' ? 'the limit (ulimit -n)' : "the system's limit of open files"
    const message = `fewer than ${count} file descriptors are left: raise ${limit}`
    throw Object.assign(new Error(message, { cause }), { code: 'EMFILE' })
  } finally {
    for (const descriptor of held) closeSync(descriptor)
  }
}
