/** Faults on the calls of fakes: what is valid, and how long they hold. */
import { expect, it } from 'vitest'
import { CallFaults, type Passage } from '../../../src/testing/simulation/faults/call-faults.ts'
import { parseCallFault } from '../../../src/testing/simulation/faults/call-syntax.ts'
import { checkFault } from '../../../src/testing/simulation/faults/check-fault.ts'
import type { Fault } from '../../../src/testing/simulation/faults/fault.ts'

const checking = (more: object) => () => checkFault({ type: 'call', action: 'fail', leg: 'call', name: 'db', ...more } as Fault, [1, 2])

it.each<[object, string]>([
  [{ count: 1 }, 'count: expected one of type, action, leg'],
  [{ action: 'drop' }, 'action: expected one of fail, lose, delay, crash, pause'],
  [{ action: 'crash', leg: 'reply' }, 'leg: expected one of call, answer, callback'],
  [{ leg: 'answer' }, 'only a call can fail'],
  [{ action: 'lose' }, 'only an answer can be lost'],
  [{ name: 'db.get()' }, 'name: expected one word'],
  [{ nth: 1, probability: 1 }, 'expected nth or probability, not both'],
  [{ nth: 0 }, 'calls are numbered from 1'],
  [{ nth: 1.5 }, 'calls are numbered from 1'],
  [{ probability: 1.1 }, 'expected a probability from 0% to 100%'],
  [{ pid: 3 }, 'there is no node 3'],
  [{ action: 'delay' }, 'a duration is required'],
  [{ delay: { kind: 'fixed', ms: -1 } }, 'delay: expected'],
])('refuses %j', (more, message) => {
  expect(checking(more)).toThrow(message)
})

it.each([{ nth: 1 }, { probability: 1 }, { action: 'delay', probability: 0 }])('accepts %j', (more) => {
  expect(checking(more)).not.toThrow()
})

function withFaults(...texts: string[]) {
  const tasks: { atMs: number; run: () => void }[] = []
  const clock = { nowMs: 0, at: (atMs: number, run: () => void) => tasks.push({ atMs, run }) }
  const log: string[] = []
  const note = (text: string) => log.push(`${clock.nowMs} ${text}`)
  const faults = new CallFaults({ seed: 1, clock, trace: () => {}, injectIfPossible: ({ type }: Fault) => note(type) } as never)
  for (const text of texts) faults.add(parseCallFault(text)!)
  const passage: Passage = { leg: 'call', name: 'db.get', pid: 1, args: [], allowed: undefined }
  /** Lets a call set out that takes 1 ms, and returns what happens from then on. */
  const pass = () => {
    faults.pass(passage, 1, (isBroken) => note(isBroken ? 'fails' : 'arrives'))
    for (let task; (task = tasks.sort((a, b) => a.atMs - b.atMs).shift()); task.run()) clock.nowMs = task.atMs
    return log.splice(0)
  }
  return { faults, clock, pass }
}

it.each([
  [['delay next call db 5ms', 'delay next call db.get 7ms', 'fail next call db from 1'], ['13 fails']],
  [['fail next call d', 'fail next call db from 2', 'lose next answer db', 'fail 2nd call db'], ['1 arrives']],
  [['crash for 9ms before next call db'], ['0 crash', '1 arrives', '9 restart']],
  [['pause for 9ms before next call db'], ['0 pause', '1 arrives', '9 resume']],
  [['crash before next call db'], ['0 crash', '1 arrives']],
  [['delay 100% of calls db 5ms', 'delay 0% of calls db'], ['1 arrives']],
])('%j lead to %j', (texts, expected) => {
  expect(withFaults(...texts).pass()).toEqual(expected)
})

it('ends the faults with a probability at a heal', () => {
  const { faults, pass } = withFaults('fail 100% of calls db')
  expect([pass(), pass(), (faults.heal(), pass())]).toEqual([['1 fails'], ['2 fails'], ['3 arrives']])
})

it.each([0.5, 4])('lets a held call arrive once, and does nothing more, if it is stopped at %d ms', (atMs) => {
  const { faults, clock, pass } = withFaults('delay 100% of calls db 50ms', 'crash for 9ms before next call db', 'fail 2nd call db')
  clock.at(atMs, () => faults.stop())
  expect(pass()).toEqual(['0 crash', `${Math.ceil(atMs)} arrives`])
  expect(pass()).toEqual([expect.stringContaining('arrives')])
})
