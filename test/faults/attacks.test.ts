/** Two attacks by the command that runs all of them, and the table of its results. */
import { describe, it } from 'vitest'
// @ts-expect-error plain JavaScript, as all of `faults/`
import * as table from '../../faults/attacks/results-table.js'
import { start } from './run.ts'

const { withResults, resultsSince } = table as {
  withResults: (markdown: string, rows: readonly object[], run: object) => string
  resultsSince: (markdown: string, date: string) => ReadonlySet<string>
}

interface Total {
  readonly attacks: number
  readonly crashed: number
  readonly accepted: number
  readonly honestLost: number
  readonly rows: readonly { readonly did: Readonly<Record<string, number>> }[]
}

const NOTHING_WRONG = { attacks: 1, crashed: 0, accepted: 0, honestLost: 0 }

async function attack(...args: string[]): Promise<{ code: number | null; total: Total }> {
  const short = ['--seconds', '6', '--no-control', '--json']
  const { code, out } = await start(['attacks', ...args, ...short]).ended
  return { code, total: JSON.parse(out.trim().split('\n').at(-1) ?? '') as Total }
}

describe('a node with keys under attack', { concurrent: true, timeout: 60_000 }, () => {
  it('accepts no member under the pid of another one, and the other loses nothing', async ({
    expect,
  }) => {
    const { code, total } = await attack('spoofed-pid', '--as', 'member')
    expect(total).toMatchObject(NOTHING_WRONG)
    expect(total.rows[0]?.did['tries']).toBeGreaterThan(0)
    expect(code).toBe(0)
  })

  it('refuses an outsider in the handshake', async ({ expect }) => {
    const { code, total } = await attack('claimed-ids', '--as', 'outsider')
    expect(total).toMatchObject(NOTHING_WRONG)
    expect(total.rows[0]?.did['refused']).toBeGreaterThan(0)
    expect(total.rows[0]?.did['claims']).toBeUndefined()
    expect(code).toBe(0)
  })
})

describe('the table of results', () => {
  const HEAD = `# Reliability

| attack | as | receipts of the honest peer | growth, MiB | event loop delay, ms | longest, ms | p99, ms | run |
|---|---|---|---|---|---|---|---|
`
  const row = {
    ...{ attack: 'ping', as: 'member', sent: 1_200, lost: 1, growthMb: 3, seconds: 60 },
    ...{ loopDelayMs: 30, loopDelayMedianMs: 9, loopDelayControlMs: 8 },
    ...{ p99AttackMs: 4, p99ControlMs: 5 },
  }
  const run = (date: string): object => ({ seconds: 60, date })

  it('has the last row of each attack and role, in the order of the attacks', ({ expect }) => {
    const ended = { attack: 'close-under-pings', as: 'member', closedMs: 100, seconds: 10 }
    const first = withResults(`${HEAD}\nAfter it.\n`, [ended, row], run('2026-12-01'))
    const again = withResults(first, [{ ...row, lost: 0 }], run('2026-12-31'))
    expect(again).toBe(
      `${HEAD}| ping | member | 1,200 of 1,200 | 3 | 9 / 8 | 30 | 4 / 5 | 60 s, 2026-12-31 |
| close-under-pings | member | ended with 0 after 100 ms |  |  |  |  | 10 s, 2026-12-01 |

After it.\n`,
    )
    expect([...resultsSince(again, '2026-12-02')]).toEqual(['ping member'])
  })
})
