/** Sessions: a command that is in the log twice has taken effect once. */
import { describe, expect, it } from 'vitest'
import { Sessions } from '../../../../src/raft/replication/commands/sessions.ts'

/** Applies a command to a list, if it is new. */
function run(sessions: Sessions, effects: string[], number: number, settled: number, session = 1) {
  const header = { session, number, settled }
  const state = sessions.admit(header, 10)
  if (state.type !== 'new') return state
  effects.push(`${session}/${number}`)
  sessions.settle(header, `result ${number}`)
  return state
}

describe('the sessions', () => {
  it('apply each command once, in any order, and repeat its result', () => {
    const sessions = new Sessions()
    const effects: string[] = []
    sessions.begin(1)
    for (const number of [2, 1, 2, 3, 1]) run(sessions, effects, number, 1)
    expect(effects).toEqual(['1/2', '1/1', '1/3'])
    expect(run(sessions, effects, 2, 1)).toEqual({ type: 'repeated', result: 'result 2' })
  })

  it('forget the results that the client has, and still do not apply those commands again', () => {
    const sessions = new Sessions()
    const effects: string[] = []
    sessions.begin(1)
    for (const number of [1, 2, 3]) run(sessions, effects, number, 1)
    run(sessions, effects, 4, 4)
    expect(run(sessions, effects, 2, 1)).toEqual({ type: 'outdated' })
    expect(effects).toHaveLength(4)
  })

  it('do not count up to a number that a client invents', () => {
    const sessions = new Sessions()
    const effects: string[] = []
    sessions.begin(1)
    run(sessions, effects, 1, 1)
    run(sessions, effects, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
    expect(run(sessions, effects, 1, 1)).toEqual({ type: 'outdated' })
  })

  it('end where others begin, the one that was not used for the longest time first', () => {
    const sessions = new Sessions(2)
    const effects: string[] = []
    sessions.begin(1)
    sessions.begin(2)
    run(sessions, effects, 1, 1, 1)
    sessions.begin(11)
    expect(run(sessions, effects, 1, 1, 2)).toEqual({ type: 'expired' })
    expect(run(sessions, effects, 2, 1, 1)).toEqual({ type: 'new' })
    expect(run(sessions, effects, 1, 1, 99)).toEqual({ type: 'expired' })
  })
})
