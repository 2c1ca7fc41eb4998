/** A process that a promise from outside wakes after its run. */
import fs from 'node:fs'
import os from 'node:os'
import { setImmediate as yieldNow } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { simulateAsync } from '../../../../src/testing.ts'

it('gets no timers and no I/O, ends nothing with its error, and leaves both to the test', async () => {
  let wake = (): void => {}
  const outside = new Promise<void>((resolve) => (wake = resolve))
  const seen: unknown[] = []
  const protocol = async () => {
    await outside
    queueMicrotask(() => setImmediate(() => seen.push('immediate of a microtask')))
    await Promise.resolve()
    setImmediate(() => seen.push('immediate'))
    for (const refused of [() => fs.statSync('.'), () => os.hostname()]) {
      try {
        refused()
      } catch (error) {
        seen.push((error as { code: string }).code)
      }
    }
    void Promise.reject(new Error('after the run'))
  }
  await expect(simulateAsync({ peers: 1, protocol }, (world) => world.sleep(9))).rejects.toMatchObject({ code: 'NONDETERMINISTIC' })
  wake()
  await yieldNow().then(() => yieldNow())
  expect(seen).toEqual(['NONDETERMINISTIC', 'NONDETERMINISTIC'])
  expect(fs.statSync('.').isDirectory()).toBe(true)
})
