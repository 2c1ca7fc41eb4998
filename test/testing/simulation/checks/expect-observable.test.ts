/** `expectObservable`, `cold` and `expectSubscriptions` in a simulation. */
import { NEVER, finalize, ignoreElements, interval, map, of, shareReplay, throwError } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { allowWarnings } from '../../../support/warnings.ts'
import * as rx from '../../../../src/index.ts'
import { type World, simulate, simulateAsync } from '../../../../src/testing.ts'
import { AnyWork, Anything } from '../../../services/flow/cluster.ts'

const OPTIONS = { peers: 2, connected: true, frameMs: 100 }
const run = (body: (world: World) => void) => simulate(OPTIONS, body)
const ask = (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), AnyWork, 1)

describe('expectObservable passes for', () => {
  it('a reply and its completion, with matchers', () =>
    run(({ cold, expectObservable }) => {
      expectObservable(2, (node) =>
        rx.handle(node, AnyWork, () => cold('--r'), { offer: true }).pipe(ignoreElements()),
      ).toBe('')
      const r = expect.objectContaining({ pid: 2, msg: 'r' })
      expectObservable(1, ask).toBe('--(r|)', { r })
    }))

  it.each([
    [undefined],
    [{ code: 'NOT_SERVED' }],
    [{ message: expect.stringContaining('no reachable node') }],
    [expect.any(rx.ClusterError)],
  ])('an error that is given as %j', (error) =>
    run((world) => world.expectObservable(1, ask).toBe('5s #', {}, error)),
  )

  it('a stream that is subscribed to and unsubscribed on both nodes', () =>
    run((world) => {
      const source = world.cold('-1-2-#', ['zero', 'one', 'two'], new Error('broken'))
      world.as(2, (node) =>
        rx.serve(node, Anything, () => source, { failed: () => {} }).subscribe(),
      )
      const values = (node: rx.ClusterNode) => rx.observe(node, 2, Anything, 0)
      const error = { code: 'REMOTE_ERROR', cause: { message: 'broken' } }
      world.expectObservable(1, values).toBe('-a-b-#', { a: 'one', b: 'two' }, error)
      world.expectObservable(1, values, '--^-!').toBe('---😀', { '😀': 'one' })
      world.expectSubscriptions(source.subscriptions).toBe(['^----!', '--^-!'])
    }))

  it('an Observable itself, up to a ! without ^', () =>
    run((world) => world.expectObservable(1, interval(100), '---!').toBe('-01', [0, 1])))

  it('a cold Observable whose process pauses, and then crashes without a teardown', () =>
    run((world) => {
      const at = (ms: number, fault: string) =>
        world.at(world.nowMs + ms, () => world.inject(fault))
      at(50, 'pause 1')
      at(250, 'resume 1')
      at(450, 'crash 1')
      at(550, 'restart 1')
      let isTornDown = false
      const source = world.cold('-a--b--c').pipe(finalize(() => (isTornDown = true)))
      world.expectObservable(1, source, '^-------!').toBe('--a-b')
      world.run(1_000)
      expect(isTornDown).toBe(false)
    }))

  it('values that are undefined, null or otherwise falsy', () =>
    run((world) => {
      const values = { u: undefined, n: null, z: 0, e: '' }
      world.expectObservable(1, world.cold('unze|', values)).toBe('unze|', values)
    }))

  it('a shared endless source, which stays subscribed', () =>
    run((world) =>
      world.expectObservable(1, interval(100).pipe(shareReplay(1)), '^--!').toBe('-01', [0, 1]),
    ))

  it('subscriptions that are expected after time has passed', () =>
    run((world) => {
      const source = world.cold('-a|')
      world.expectObservable(1, source).toBe('-a|')
      world.run(1_000)
      world.expectSubscriptions(source.subscriptions).toBe('^-!')
    }))

  it('an async handler', () =>
    simulateAsync(OPTIONS, async (world) => {
      const slow = async () => (await world.sleep(200), 'r')
      world.as(2, (node) => rx.handle(node, AnyWork, slow, { offer: true }).subscribe())
      world.expectObservable(1, (node) => ask(node).pipe(map(({ msg }) => msg))).toBe('--(r|)')
    }))
})

describe('expectObservable fails for', () => {
  it.each<[string, string, string, unknown[], RegExp]>([
    ['another time', '-a|', '--a|', [], /expected --a\|\n +actual {3}-a\|/],
    ['another value', '-a|', '-a|', [{ a: 1 }], /a = 1 \(expected only\)/],
    ['a missing completion', '-a', '-a|', [], /actual {3}-a-/],
    ['a completion after the marbles', '-a 5s |', '-a', [], /actual {3}-a 5s \|/],
    ['an error that is not drawn', '-#', '-|', [], /# = 'error' \(actual\)/],
    ['another error', '-#', '-#', [{}, { code: 'X' }], /# = \{ code: 'X' \} \(expected\)/],
  ])('%s', (_, source, marbles, rest, message) => {
    const test = (world: World) =>
      world.expectObservable(1, world.cold(source)).toBe(marbles, ...(rest as []))
    expect(() => run(test)).toThrow(message)
  })

  it('an Error with another message, and a nested value with a further key', () => {
    const error = throwError(() => new Error('one'))
    expect(() =>
      run((world) => world.expectObservable(1, error).toBe('#', {}, new Error('two'))),
    ).toThrow('Error: one (actual)')
    const value = of([{ a: 1, b: 2 }])
    expect(() =>
      run((world) => world.expectObservable(1, value).toBe('(x|)', { x: [{ a: 1 }] })),
    ).toThrow('actual only')
  })

  it.each<[string, unknown, unknown, string]>([
    ['undefined in place of null', undefined, null, 'undefined (actual only)'],
    ['a key that is set to undefined', { a: 1, b: undefined }, { a: 1 }, 'undefined'],
    ['another Map', new Map([[1, 2]]), new Map([[1, 3]]), 'actual only'],
    ['a bigint in place of a number', 1n, 1, 'actual'],
  ])('%s', (_, actual, x, message) =>
    expect(() => run((world) => world.expectObservable(1, of(actual)).toBe('(x|)', { x }))).toThrow(
      message,
    ),
  )

  it.each([
    [{ foo: 1 }, { bar: 1 }],
    [{ foo: 1 }, { bar: undefined, foo: 2 }],
    [{ data: 1n }, { data: 2n }],
    [new TypeError('x'), new RangeError('x')],
  ])('the error %o in place of %o', (actual, expected) => {
    const test = (world: World) =>
      world.expectObservable(1, world.cold('#', {}, actual)).toBe('#', {}, expected)
    expect(() => run(test)).toThrow('(actual)')
  })

  it('an endless source, and names the remedy', () => {
    const test = (world: World) => world.expectObservable(1, interval(100)).toBe('-01', [0, 1])
    expect(() => run(test)).toThrow(/and 9\d more[^]*subscription marbles/)
  })

  it('subscriptions that differ, or are left open', () => {
    const test = (marbles: string | string[]) => () =>
      run((world) => {
        const source = world.cold('-a')
        world.expectObservable(1, source).toBe('-a')
        world.expectSubscriptions(source.subscriptions).toBe(marbles)
      })
    test('^')()
    expect(test('^-!')).toThrow('expected ^ at frame 0 and ! at frame 2, but got ^ at frame 0')
    expect(test([])).toThrow('expected no subscription')
  })

  it.each<[string, (world: World) => unknown]>([
    ['call toBe', (world) => world.expectObservable(1, NEVER)],
    ['the pid of the node', (world) => world.expectObservable(NEVER as never, NEVER)],
    ['9', (world) => world.expectObservable(9, NEVER)],
    ['the result of source', (world) => world.expectObservable(1, () => 1 as never).toBe('')],
    ['only contain ^ and !', (world) => world.expectObservable(1, NEVER, '-a')],
    ['belong in subscription marbles', (world) => world.cold('-^-')],
    ['world.cold()', (world) => world.expectSubscriptions([])],
    ['use expectObservable', (world) => world.expectOutput(1).toBe('#')],
    ['use expectObservable', (world) => world.expectOutput(1).toBe('-|')],
  ])('a mistake, with "%s"', (message, test) => {
    allowWarnings(/^no protocol/)
    expect(() => run(test)).toThrow(message)
  })
})
