/** `linearizable` agrees with a check that tries every order. */
import {
  type RegisterInput,
  counterModel,
  keyValueModel,
  lockModel,
  registerModel,
} from '../../../src/testing/linearizable/models.ts'
import { describe, expect, it } from 'vitest'
import type { Model, Operation } from '../../../src/testing/linearizable/history.ts'
import { linearizable } from '../../../src/testing/linearizable/linearizable.ts'
import { renderHistory } from '../../../src/testing/linearizable/render-history.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'

/** More of them: `HISTORIES=100000 npx vitest run test/testing/linearizable`. */
const HISTORIES = Number(process.env['HISTORIES'] ?? 3_000)

/** Tries every order of the operations. */
function everyOrder<State, Input>(
  operations: readonly Operation<Input>[],
  model: Model<State, Input, unknown>,
  state: State,
): boolean {
  if (operations.every(({ end }) => end === Infinity)) return true
  const firstEnd = Math.min(...operations.map(({ end }) => end))
  return operations.some((operation) => {
    if (operation.start > firstEnd) return false
    const answer = operation.end === Infinity ? undefined : { output: operation.output }
    const next = model.step(state, operation.input, answer)
    const rest = operations.filter((other) => other !== operation)
    return next !== undefined && everyOrder(rest, model, next)
  })
}

/** Up to seven reads, writes and swaps of three clients, whose answers are right or random. */
function randomHistory(random: () => number): readonly Operation<RegisterInput>[] {
  const history: Operation<RegisterInput>[] = []
  const digit = (): number => Math.floor(random() * 3)
  for (let client = 0; client < 3; client++) {
    let time = random() * 5
    for (let count = 0; count < 1 + random() * 2; count++) {
      const start = time
      const end = random() < 0.1 ? Infinity : start + random() * 10
      const kind = random()
      const input: RegisterInput =
        kind < 0.4
          ? { type: 'read' }
          : kind < 0.8
            ? { type: 'write', value: digit() }
            : { type: 'cas', from: digit(), to: digit() }
      const output =
        input.type === 'read' ? digit() : input.type === 'cas' ? random() < 0.5 : undefined
      history.push({ client, input, output, start, end })
      if (end === Infinity) break
      time = end + random() * 5
    }
  }
  return history
}

describe('linearizable', () => {
  it(
    `agrees with a search of every order, for ${HISTORIES} histories`,
    { tags: 'slow', timeout: 600_000 },
    () => {
      const random = seededRandom(3)
      const verdicts = { yes: 0, no: 0 }
      for (let count = 0; count < HISTORIES; count++) {
        const history = randomHistory(random)
        const expected = everyOrder(history, registerModel, registerModel.initial) ? 'yes' : 'no'
        const { verdict } = linearizable(history, registerModel)
        if (verdict !== expected) expect([verdict, renderHistory(history)]).toEqual([expected, ''])
        verdicts[expected]++
      }
      expect(Math.min(verdicts.yes, verdicts.no)).toBeGreaterThan(HISTORIES / 20)
    },
  )

  it('shows the answer that fits no order, and what happened at the same time', () => {
    const history: Operation<RegisterInput>[] = [
      { client: 'a', input: { type: 'write', value: 1 }, output: undefined, start: 0, end: 5 },
      { client: 'b', input: { type: 'read' }, output: 1, start: 1, end: 2 },
      { client: 'b', input: { type: 'read' }, output: undefined, start: 3, end: 4 },
    ]
    const { verdict, window = [] } = linearizable(history, registerModel)
    expect(verdict).toBe('no')
    expect(renderHistory(window)).toBe(
      [
        'client a  a----)',
        'client b   b)c)',
        'a = {"type":"write","value":1} answers undefined',
        'b = {"type":"read"} answers 1',
        'c = {"type":"read"} answers undefined',
      ].join('\n'),
    )
  })

  it('is unknown at its limit', () => {
    const history = Array.from({ length: 30 }, (_, client) => ({
      client,
      input: { type: 'add', by: 2 ** (client % 10) } as const,
      output: client === 29 ? -1 : undefined,
      start: 0,
      end: client === 29 ? 1 : Infinity,
    })) as readonly Operation<{ type: 'add'; by: number }, number>[]
    expect(linearizable(history, counterModel, { configurationsMax: 1_000 }).verdict).toBe(
      'unknown',
    )
  })

  it('checks keys alone, and knows deleted ones', () => {
    const at = (start: number) => ({ client: 'a', start, end: start + 1 })
    const history = [
      { ...at(0), input: { type: 'write', key: 'x', value: 1 }, output: undefined },
      { ...at(2), input: { type: 'delete', key: 'x' }, output: undefined },
      { ...at(4), input: { type: 'read', key: 'x' }, output: undefined },
      { ...at(6), input: { type: 'read', key: 'y' }, output: undefined },
    ] as const
    expect(linearizable(history, keyValueModel).verdict).toBe('yes')
    const stale = { ...at(8), input: { type: 'read', key: 'x' }, output: 1 } as const
    expect(linearizable([...history, stale], keyValueModel).verdict).toBe('no')
  })

  it('finds a lock that is granted twice', () => {
    const acquire = (owner: string, start: number) => {
      return {
        client: owner,
        input: { type: 'acquire', owner } as const,
        output: true,
        start,
        end: start + 1,
      }
    }
    expect(linearizable([acquire('a', 0), acquire('b', 2)], lockModel).verdict).toBe('no')
    const release = { client: 'a', input: { type: 'release', owner: 'a' } as const, output: true }
    const history = [acquire('a', 0), { ...release, start: 1.5, end: 3 }, acquire('b', 2)]
    expect(linearizable(history, lockModel).verdict).toBe('yes')
  })
})
