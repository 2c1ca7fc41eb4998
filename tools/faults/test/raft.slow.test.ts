/** Replicas on real disks under real faults. Half of the time they wait, beside other tests. */
import { describe, it } from 'vitest'
import { runFaults } from './run.ts'

// The harness ends a run in which a step takes longer than `--limit`.
describe('replicas under faults', { timeout: 0 }, () => {
  it('a store under all kinds of faults: what four clients see fits together', async ({
    expect,
  }) => {
    const length = ['--minutes', '0', '--seconds', '30', '--limit', '100']
    const result = await runFaults('raft', ...length, '--seed', '7')
    // How soon it recovers depends on what else runs here: the command alone has a limit for that.
    const problems = (result['problems'] ?? []) as readonly string[]
    expect(problems.filter((one) => !one.startsWith('the first write after'))).toEqual([])
    expect(result).toMatchObject({
      ...{ linearizable: 'yes', lost: 0 },
      ...{ watchGaps: 0, tokensTwice: 0, miscounted: 0 },
    })
    expect(result['answered']).toBeGreaterThan(200)
  })
})
