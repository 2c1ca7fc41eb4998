import * as rx from 'rxjs'
import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import { type RegisterWorkloadOptions, type Scenario, type TraceEvent, explore, linearizableCalls, registerModel, registerWorkload } from '../../../../src/testing.ts'
import { generatePlan } from '../../../../src/testing/explore/run/generate-plan.ts'
import { linearizableUniqueWrites } from '../../../../src/testing/log-checks/unique-writes.ts'

type Answer = { id: number; value?: number | undefined }

/** Each node has a register of its own, sends one message per call, and answers after 7 ms. */
const local = (options: Partial<RegisterWorkloadOptions<Answer>>): Scenario => ({
  peers: 2,
  untilMs: 900,
  faults: false,
  strict: true,
  ...registerWorkload<Answer>({
    protocol: (node, _local, calls, commands) =>
      rx.merge(
        calls.pipe(
          rx.tap(() => node.outbox.next({ pid: 3 - node.pid, msg: 'hi' })),
          rx.scan((last: Answer, call) => ({ ...last, ...call }), { id: 0 }),
          rx.delay(7),
        ),
        commands.pipe(rx.map(() => ({ id: 0 }))),
      ),
    answerOf: (answer) => answer,
    ...options,
  }),
})
const search = (scenario: Scenario, seeds = 5) => explore({ scenario, seeds, shrink: false, progress: false, throwOnFailure: false })

it('passes a correct register beside commands of its own, and reports latency and messages', async () => {
  const { failure, report } = await search(local({ clients: [1], commands: () => [{ atMs: 5, pid: 2, name: 'join' }] }))
  expect(failure?.toString()).toBeUndefined()
  expect(report).toMatchObject({ calls: { medianMs: 7, messagesPerCall: 1 }, commands: { join: { taken: 5 } } })
})

it('fails a stale read, a missing answer and a wrong option', async () => {
  expect((await search(local({}))).failure?.violation.check).toBe('linearizable')
  expect((await search(local({ answerOf: () => undefined }))).failure?.violation.check).toBe('every call is answered')
  expect(() => local({ answerOf: undefined })).toThrow('either appliedOf')
  await expect(search(local({ commands: () => [{ atMs: 5, pid: 2, name: 'read' }] }))).rejects.toThrow('those of the workload')
})

it('draws from 3 to 60 calls', () => {
  const counts = Array.from({ length: 1_000 }, (_, seed) => generatePlan(local({}), seed).commands.length)
  expect([Math.min(...counts), Math.max(...counts)]).toEqual([3, 60])
})

it('judges random histories as the general checker does', { tags: 'slow' }, () => {
  const verdicts = Array.from({ length: 600 }, (_, seed) => {
    const random = seededRandom(seed)
    const [open, written] = [[] as number[], [undefined] as unknown[]]
    const trace = Array.from({ length: 16 }, (__, atMs): TraceEvent => {
      const event = { type: 'output', pid: 1, atMs } as const
      const [answer] = random() < 0.55 ? open.splice(random() * open.length, 1) : []
      if (answer !== undefined) return { ...event, value: { answer, output: written.at(-1 - Math.floor(3 * random() ** 2)) } }
      open.push(atMs)
      return { ...event, value: { call: atMs, input: random() < 0.5 ? { type: 'read' } : { type: 'write', value: written[written.push(atMs) - 1] } } }
    })
    const [quick, general] = [linearizableUniqueWrites, linearizableCalls(registerModel)].map((check) => {
      let fails = false
      check(rx.from(trace)).pipe(rx.take(1)).subscribe(() => (fails = true))
      return fails
    })
    expect(quick, `seed ${seed}`).toBe(general)
    return quick
  })
  expect(new Set(verdicts).size).toBe(2)
})

it('fails if no call is answered before the faults end', async () => {
  const protocol: RegisterWorkloadOptions<Answer>['protocol'] = (_node, _local, calls) =>
    calls.pipe(rx.scan((last: Answer, call) => ({ ...last, ...call }), { id: 0 }), rx.delay(600))
  const scenario = local({ clients: [1], protocol })
  const name = 'a call is answered before the faults end'
  expect((await search(scenario, 10)).failure?.violation.check).toBe(name)
  expect((await search({ ...scenario, strict: { allow: [name] } }, 10)).failure).toBeUndefined()
  // A single seed, as in a regression test, may answer nothing in time.
  const { failure, report } = await search(scenario, 1)
  expect([failure, report.hints]).toMatchObject([undefined, [{ name }]])
})
