/** Slips in a protocol lead to their fix. Some of these warnings come once per process. */
import { concatMap, firstValueFrom, from, of, toArray } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { BROADCAST, broadcast, byType, majority, quorum, request, typed } from '../../src/index.ts'
import { simulate, testNodes } from '../../src/testing.ts'
import { collectWarnings } from '../api/kit.ts'

it('majority and quorum warn once of values without a numeric pid', async () => {
  const warnings = collectWarnings()
  await firstValueFrom(of({ pid: 0 }).pipe(majority([0])))
  expect(warnings).toEqual([])
  await firstValueFrom(of({ type: 'vote' } as never, { pid: 2 }).pipe(majority([2])))
  expect(warnings).toEqual([expect.stringMatching(/without a numeric pid.*whole envelopes/)])
  const { answers } = await firstValueFrom(of({ pid: '2' as never }).pipe(quorum(1)))
  expect([answers, warnings.length]).toEqual([[{ pid: '2' }], 1])
})

it('broadcast warns once of an argument, and still sends to all', async () => {
  const warnings = collectWarnings()
  const send = (...args: unknown[]) => firstValueFrom(of('hi').pipe(broadcast(...(args as []))))
  await send()
  expect(warnings).toEqual([])
  for (const to of [[2], 3]) expect(await send(to)).toEqual({ pid: BROADCAST, msg: 'hi' })
  expect(warnings).toEqual([expect.stringMatching(/ignores its argument.*toPeer/)])
})

it.each(['kind', 'tag', '_tag'])('byType warns once of a wanted name in %s, and still drops it', async (tag) => {
  const warnings = collectWarnings()
  const kept = (...messages: unknown[]) => firstValueFrom(from(messages.map((msg) => ({ msg }))).pipe(byType('ask', 'vote'), toArray()))
  const others = [null, undefined, 'vote', ['vote'], {}, { [tag]: 'other' }, { type: 'other', [tag]: 'vote' }]
  expect(await kept(...others, { type: 'ask', [tag]: 'vote' })).toHaveLength(1)
  expect(warnings).toEqual([])
  for (const name of ['vote', 'ask']) expect(await kept({ [tag]: name })).toEqual([])
  expect(warnings).toEqual([expect.stringContaining(`its name in "${tag}", and not in "type"`)])
})

it('byType runs no getter of a message that it drops', async () => {
  const refuse = () => {
    throw new Error('this field must not be read')
  }
  const abstract = Object.defineProperty({}, 'kind', { get: refuse })
  const guarded = new Proxy({}, { get: (_, key) => (key === 'type' ? undefined : refuse()) })
  const envelopes = [abstract, guarded, { type: 'ask' }].map((msg: unknown) => ({ msg }))
  const kept = await firstValueFrom(from(envelopes).pipe(byType('ask'), toArray()))
  expect(kept).toEqual([{ msg: { type: 'ask' } }])
})

it('typed and request name the field that a spread node lacks', () => {
  simulate({ peers: 2 }, (world) => {
    const node = world.node(1)
    const advice = /lacks deliver: .* node\.deliver\.bind\(node\)$/
    expect(() => typed({ ...node }, z.string())).toThrow(advice)
    expect(() => request({ ...node }, { pid: 2, msg: 'hi' })).toThrow(advice)
    const whole = { ...node, deliver: node.deliver.bind(node) }
    expect(typed(whole, z.string()).pid).toBe(1)
    expect(() => typed({ ...whole, links: undefined as never }, z.string())).toThrow(/lacks links$/)
    expect(() => typed(null as never, z.string())).toThrow(/got null$/)
  })
})

it('on testNodes, the warning of a late send names promises', async () => {
  const warnings = collectWarnings()
  const scheduler = new TestScheduler(() => undefined)
  const reply = Promise.resolve({ pid: 2, msg: 'late' })
  scheduler.run(() => {
    const [one] = testNodes(scheduler, 2)
    of(1)
      .pipe(concatMap(() => reply))
      .subscribe(one.outbox)
  })
  await reply
  expect(warnings).toEqual([expect.stringMatching(/node 1 is closed.*a promise.*simulateAsync/)])
})
