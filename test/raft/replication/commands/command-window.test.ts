/** How many commands of a process are on their way, and when they are sent again. */
import { expect, it } from 'vitest'
import { COMMAND_OFFSET } from '../../../../src/raft/consensus/log/command.ts'
import { CommandWindow } from '../../../../src/raft/replication/commands/command-window.ts'
import { Proposals } from '../../../../src/raft/replication/commands/proposals.ts'

const FIRST = new CommandWindow(() => 0).commands

/** Returns a function that settles results, and returns the window after them. */
function settling() {
  let nowMs = 1_000
  const window = new CommandWindow(() => nowMs)
  return (results: number, eachMs: number, pending = 100_000) => {
    for (let count = 0; count < results; count++) {
      const beganMs = window.beginResult()
      nowMs += eachMs
      window.endResult(beganMs, pending)
      nowMs += 50
    }
    return window.commands
  }
}

it('the window grows by one with each result, and begins anew with each burst', () => {
  const settle = settling()
  expect([settle(1, 0), settle(999, 0)]).toEqual([FIRST + 1, FIRST + 1_000])
  expect(settle(1, 0, 300)).toBeGreaterThan(FIRST + 300)
  expect(settle(1, 0, 0)).toBe(FIRST)
})

it('the window follows the speed of subscribers, stays open for the slowest, and recovers', () => {
  const settle = settling()
  expect(settle(2_000, 1) / settle(2_000, 2)).toBeCloseTo(2, 1)
  expect(settle(2_000, 1_000)).toBeGreaterThan(10)
  expect(settle(5_000, 0)).toBeGreaterThan(FIRST)
})

it('a few slow results do not close the window, and a clock that steps back does not either', () => {
  expect(settling()(16, 5)).toBeGreaterThan(FIRST)
  expect(settling()(100, -1)).toBe(FIRST + 100)
})

function sending(commands: number) {
  let sent = 0
  const proposals = new Proposals((all) => all.forEach(({ count }) => (sent += count)), () => 1)
  proposals.onLeader(true)
  for (let count = 0; count < commands; count++) proposals.add({ payload: new Uint8Array(COMMAND_OFFSET), settle: () => undefined })
  proposals.flush()
  sent = 0
  proposals.onSession(1, 10)
  return { proposals, sent: () => sent }
}

it('a burst sends only the first window', () => {
  expect(sending(FIRST + 10).sent()).toBe(FIRST)
})

it('a command that may just be slow is not sent again, and its wait begins anew when it is', () => {
  const { proposals, sent } = sending(1)
  const counts = Array.from({ length: 7 }, () => (proposals.checkProgress((checks) => checks < 3), sent()))
  expect(counts).toEqual([1, 1, 1, 2, 2, 2, 3])
})
