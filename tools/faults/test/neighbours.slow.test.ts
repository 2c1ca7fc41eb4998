/** A store beside a busy application, in real processes. */
import { expect, it } from 'vitest'
import { runFaults } from './run.ts'

it.each(['followers-paused', 'saturated'])(
  'a store keeps its lock and writes: %s',
  async (load) => {
    const result = await runFaults('neighbours', '--load', load, '--seconds', '4')
    expect(result).toMatchObject({ ok: true, loads: [{ leaderKept: true, lockKept: true }] })
  },
)
