/** What the async services share: the settings of the manual, and a retry loop. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Scenario } from '../../../src/testing.ts'

export const SETTINGS = { async: true, untilMs: 10_000 } satisfies Partial<Scenario>

/** Returns a time for a command, as the manual draws it. */
export const someTime = (random: () => number): number => 100 + random() * 5_000

export async function retrying<T>(work: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch {
      await sleep(100)
    }
  }
}
