/** The report of a search, strict scenarios, and what a failure says of its cause. */
import * as rx from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { defineRequest, defineStream, defineTopic, handle, listen, observe, publish, request, serve } from '../../../../src/index.ts'
import { type Scenario, type TraceEvent, answersEveryCall, explore, fake, recordCalls, renderPlan } from '../../../../src/testing.ts'
import { replay, simulate, simulateAsync, testNodes } from '../../../../src/testing.ts'
import { takeUnexpectedWarnings as takeWarnings } from '../../../support/warnings.ts'

const Pay = defineRequest({ name: 'pay', request: z.number(), reply: z.string() })
const Ticks = defineStream({ name: 'ticks', request: z.null(), value: z.number() })
const ignoreErrors = () => rx.catchError(() => rx.EMPTY)
const search = (scenario: Scenario, seeds = 2) => explore({ scenario, seeds, shrink: { runs: 20, small: 3, seeds: 1 }, progress: false, throwOnFailure: false })
const BASE: Scenario = {
  peers: 2,
  untilMs: 900,
  faults: false,
  conditions: { delay: { kind: 'fixed', ms: 1 } },
  commands: () => [1, 2, 3].map((args) => ({ atMs: 100 * args, pid: 1, name: 'pay', args })),
  protocol: (_node, _local, commands) => commands,
  checks: (world) => world.always('true', () => true),
}
const paying = (pay: (order: number) => string | Promise<string>): Scenario => ({
  ...BASE,
  protocol: (node, _local, commands) => {
    handle(node, Pay, ({ msg }) => pay(msg)).subscribe()
    return commands.pipe(rx.mergeMap(({ args }) => request(node, 2, Pay, args as number).pipe(rx.map(({ msg }) => msg), ignoreErrors())))
  },
})
const typo: Scenario = { ...paying((order) => (order === 3 ? (order as unknown as string).trim() : 'paid')), strict: false }

describe('the report', () => {
  it('counts commands, outputs and calls, and warns once without changing the verdict', async () => {
    const warn = vi.spyOn(process, 'emitWarning')
    onTestFinished(() => warn.mockRestore())
    const { report, failure } = await search(typo)
    expect(failure).toBeUndefined()
    expect(report).toMatchObject({
      commands: { pay: { sent: 6, taken: 6 } },
      outputs: { paid: 4 },
      handlers: { pay: { ok: 4, HANDLER_FAILED: 2 } },
      warnings: [{ name: 'TypeError in pay', problem: expect.stringMatching(/summary\.test\.ts:\d+/) }],
    })
    expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('TypeError in pay'), 'ClusterWarning')
  })

  it('goes where progress goes', async () => {
    const lines: string[] = []
    const { report } = await explore({ scenario: typo, seeds: 1, progress: (line) => lines.push(line) })
    expect(lines.join('\n')).toBe(report.text)
  })

  it('does not blame a handler for the TypeError of a fault, or a scenario for the fakes of another', async () => {
    fake('unrelated', () => new Map())
    const api = fake('api', () => ({ get: () => 'paid' }), { error: () => new TypeError('fetch failed') })
    const checks: Scenario['checks'] = (world) => world.inject('fail next call api.get')
    const { report } = await search({ ...paying(() => api.get()), async: true, checks })
    expect(report).toMatchObject({ fakes: { 'api.get': { ok: 4, failed: 2 } }, faults: { fail: 2 }, warnings: [] })
  })

  it.each([
    [rx.interval(100), undefined],
    [rx.NEVER, 'ticks never answered'],
  ])('takes any value of an endless stream for an answer', { tags: 'slow' }, async (source, check) => {
    const protocol: Scenario['protocol'] = (node) => (node.pid === 2 ? serve(node, Ticks, () => source) : observe(node, 2, Ticks, null))
    expect((await search({ ...BASE, commands: undefined, strict: true, protocol }, 10)).failure?.violation.check).toBe(check)
  })

  it.each([
    ['eu', undefined],
    ['ue', 'news never heard'],
  ])('notices whether the subject %s is heard', { tags: 'slow' }, async (subject, check) => {
    const News = defineTopic({ name: 'news', value: z.unknown() })
    const protocol: Scenario['protocol'] = (node, _, commands) => rx.merge(commands.pipe(publish(node, News, 'eu')), listen(node, News, subject))
    expect((await search({ ...BASE, strict: true, protocol }, 10)).failure?.violation.check).toBe(check)
  })

  it('counts a peer as lost after a long partition, but not after a crash', async () => {
    const lost = async (fault: string, recoveryMs: number) => {
      const checks: Scenario['checks'] = (world) => world.at(500, () => world.inject(fault)) ?? world.at(16_000 - recoveryMs, () => world.heal())
      return (await search({ ...BASE, untilMs: 16_000, recoveryMs, checks }, 1)).report.seedsWithLostPeer
    }
    expect([await lost('partition 1|2', 1_000), await lost('partition 1|2', 9_000), await lost('crash 2', 1_000)]).toEqual([1, 0, 0])
  })
})

describe('strict', () => {
  it('shrinks and replays a mistake, unless it is allowed', async () => {
    const { failure } = await search({ ...typo, strict: true })
    expect(failure?.plan.commands).toMatchObject([{ args: 3 }])
    expect(() => replay(renderPlan(failure!.plan), { ...typo, strict: true })).toThrow('TypeError in pay')
    expect((await search({ ...typo, strict: { allow: ['TypeError in pay'] } })).failure).toBeUndefined()
    await expect(search({ ...typo, strict: { alow: [] } as never })).rejects.toThrow('strict: expected')
  })

  const counted = (trace: rx.Observable<TraceEvent>) =>
    trace.pipe(rx.count(({ type }) => type === 'output'), rx.filter((count) => count !== 3), rx.map((count) => `${count} outputs`))

  it.each([simulate, simulateAsync])('completes the trace of a check in %o', async (run) => {
    const check = async (strict: boolean, violations: typeof counted) =>
      run({ peers: 1, strict, protocol: () => rx.of(1, 2) }, (world) => {
        world.check('three', violations)
        world.run(1)
      })
    await expect(check(true, counted)).rejects.toThrow('three: 2 outputs')
    await expect(check(true, (trace) => trace.pipe(rx.first(({ type }) => type === 'crashed'), rx.map(String)))).rejects.toThrow('three ended in EmptyError')
    await check(false, counted)
    expect(takeWarnings()).toEqual([])
  })

  it('does not shrink a wrong count to a plan that fails the fixed protocol too', async () => {
    const fixed: Scenario = { ...BASE, strict: true, checks: (world) => world.check('three', counted) }
    const { failure } = await search({ ...fixed, protocol: (_node, _local, commands) => commands.pipe(rx.skip(1)) })
    expect(replay(renderPlan(failure!.plan), fixed).violation).toBeUndefined()
  })
})

it('a failure is drawn although the receiver has added a private object to its message', async () => {
  const { failure } = await search({
    ...BASE,
    protocol: (node, _local, commands) => {
      commands.subscribe(() => node.outbox.next({ pid: 2, msg: { type: 'job' } }))
      return node.inbox.pipe(rx.map(({ msg }) => Object.assign(msg as object, { abort: new AbortController() })))
    },
    checks: (world) => world.check('no job', (trace) => trace.pipe(rx.filter(({ type }) => type === 'output'), rx.map(() => 'a job'))),
  })
  expect(failure?.marbles).toContain('"type":"job"')
})

describe('a warning', () => {
  it('is not searched for in the rows of a fake that only a check reads', async () => {
    const get = vi.fn()
    const db = fake('db', { rows: [Object.defineProperty({}, 'total', { get, enumerable: true })] })
    await simulateAsync({ peers: 1 }, (world) => (world.always('one row', () => db.rows.length === 1), world.sleep(1)))
    expect(get).not.toHaveBeenCalled()
  })

  it('names an instance that escapes its fake, until it is wrapped as the warning says', async () => {
    const db = fake('db', () => ({ users: new Set(), since: new Date(), orders: fake('db.orders', new Set()) }))
    await simulateAsync({ peers: 1 }, async (world) => {
      expect(world.as(1, () => db.users.has(db.since))).toBe(false)
      await world.as(1, () => db.orders.has(1))
    })
    expect(takeWarnings()).toEqual([expect.stringContaining("{ users: fake('db.users', instance) }")])
  })

  it('names an envelope that cannot be sent, although the dead letters have a subscriber', () => {
    const send = (node: Parameters<Scenario['protocol']>[0]) => {
      node.deadLetters.subscribe()
      for (const msg of [new Map(), new Set()]) node.outbox.next({ pid: 2, msg })
    }
    const scheduler = new TestScheduler(() => {})
    scheduler.run(() => send(testNodes(scheduler, 2)[0]))
    simulate({ peers: 2 }, (world) => {
      send(world.node(1))
      world.run(1)
    })
    expect(takeWarnings()).toEqual(Array(2).fill(expect.stringMatching(/not-encodable.*Map/)))
  })
})

describe('a failure', () => {
  it.each([
    ['refusal', 'refusal'],
    [new Map(), 'cannot send to 1: not-encodable'],
  ])('shows what happened instead of an answer: %s', { tags: 'slow' }, async (msg, shown) => {
    const { failure } = await search({
      ...BASE,
      strict: { allow: ['not-encodable message'] },
      protocol: (node, _local, commands) => {
        const ask = () => rx.timer(0, 20).pipe(rx.tap(() => node.outbox.next({ pid: 2, msg: 'ask' })), rx.ignoreElements())
        return node.pid === 1 ? commands.pipe(recordCalls(ask)) : node.inbox.subscribe(() => node.outbox.next({ pid: 1, msg }))
      },
      checks: (world, plan) => answersEveryCall(world, plan, { withinMs: 300 }),
    })
    expect(failure?.marbles).toMatch(new RegExp(`${shown}.*×\\d+ more`))
    expect(failure?.toHtml()).toContain(shown)
  })

  const throwing: Scenario = { ...BASE, protocol: (_node, _local, commands) => commands.pipe(rx.map(({ args }) => (args as string).trim())) }

  it('has the line of an exception, and survives an error in shrinking', async () => {
    const commands: Scenario['commands'] = (random, plan) => {
      if (plan.untilMs < BASE.untilMs) throw new Error('too short')
      return BASE.commands!(random, plan)
    }
    const { failure } = await search({ ...throwing, commands })
    expect(`${failure}`).toMatch(/TypeError: .*\(summary\.test\.ts:\d+\)\n.*shrinking stopped at Error: too short/)
  })

  it('is shrunk to the end where rounding and truncation undo each other', async () => {
    const checks: Scenario['checks'] = (world, { healedMs = 0 }) => world.at(55, () => world.always('healed', () => healedMs <= 55))
    const { failure } = await search({ ...BASE, async: true, commands: undefined, checks })
    expect([failure?.plan.healedMs, `${failure}`.includes('shrinking stopped')]).toEqual([56, false])
  })
})
