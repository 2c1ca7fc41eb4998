import { AsyncLocalStorage, AsyncResource, createHook, executionAsyncResource } from 'node:async_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import { NEVER, Observable, Subject, of, range, take, tap } from 'rxjs'
import { afterEach, expect, it } from 'vitest'
import { type LateSubscriptions, lateGuard } from '../../../src/common/runtime/late-subscriptions.ts'
import { currentContext, inSubscriberContext, mapInSubscriberContext } from '../../../src/common/runtime/subscriber-context.ts'

/** More than the runs after which a context reuses its copy. */
const RUNS = 80
const storages: AsyncLocalStorage<string>[] = []
const storage = () => storages[storages.push(new AsyncLocalStorage()) - 1]!
afterEach(() => storages.splice(0).forEach((one) => one.disable()))

it('starts each run with the captured store, and leaves the store of its caller', () => {
  const [user, seen] = [storage(), new Set()]
  const context = user.run('captured', currentContext)
  user.run('caller', () => {
    for (let run = 0; run < RUNS; run++) {
      context.runInAsyncScope(() => {
        seen.add(user.getStore())
        user.enterWith('admin')
      })
      expect(user.getStore()).toBe('caller')
    }
  })
  expect(seen).toEqual(new Set(['captured']))
})

it('isolates runs where all stores are in one object, as on Node.js 24 without context frames', () => {
  const STORES = Symbol('stores')
  const stores = (resource = executionAsyncResource()) => ((resource as { [STORES]?: { user?: string } })[STORES] ??= {})
  const hook = createHook({ init: (_id, _type, _trigger, resource) => void Object.assign(stores(resource), stores()) }).enable()
  const [context, seen] = [currentContext(), new Set()]
  for (let run = 0; run < RUNS; run++) {
    context.runInAsyncScope(() => {
      seen.add(stores().user)
      stores().user = 'admin'
    })
  }
  hook.disable()
  expect(seen).toEqual(new Set([undefined]))
})

it.each([0, 3, RUNS])('forgets a storage that is first used after %i runs', (before) => {
  const context = currentContext()
  for (let run = 0; run < before; run++) context.runInAsyncScope(() => {})
  const [user, seen] = [storage(), new Set()]
  for (let run = 0; run < RUNS; run++) {
    context.runInAsyncScope(() => {
      seen.add(user.getStore())
      user.enterWith('admin')
    })
  }
  expect(seen).toEqual(new Set([undefined]))
})

it('keeps an entered store for the rest of its run, beside nested and throwing runs', async () => {
  const [user, context] = [storage(), currentContext()]
  const later: Promise<unknown>[] = []
  for (let run = 0; run < RUNS; run++) {
    const work = () => {
      expect(user.getStore()).toBeUndefined()
      user.enterWith(`${run}`)
      context.runInAsyncScope(() => {
        expect(user.getStore()).toBeUndefined()
        user.enterWith('nested')
      })
      later.push(turn().then(() => user.getStore()))
      throw new Error('the handler fails')
    }
    expect(() => context.runInAsyncScope(work)).toThrow('the handler fails')
  }
  expect(await Promise.all(later)).toEqual(Array.from({ length: RUNS }, (_, run) => `${run}`))
})

it.each(['complete', 'error'] as const)('isolates the values and the %s of a source', (end) => {
  const [user, source, seen] = [storage(), new Subject<number>(), [] as unknown[]]
  const guard = () => {
    seen.push(user.getStore())
    user.enterWith('admin')
  }
  const observer = { next: guard, error: guard, complete: guard }
  user.run('subscriber', () => inSubscriberContext(source).subscribe(observer))
  new AsyncResource('reader').runInAsyncScope(() => {
    for (let run = 0; run < RUNS; run++) source.next(run)
    source[end](undefined)
    expect(user.getStore()).toBeUndefined()
  })
  expect(seen).toEqual(Array(RUNS + 1).fill('subscriber'))
})

it("projects in the subscriber's context, and ends with what the projection throws", () => {
  const [user, source, seen] = [storage(), new Subject<number>(), [] as unknown[]]
  const project = (value: number) => {
    if (value === 2) throw new Error(`${value} for ${user.getStore()}`)
    return `${value} for ${user.getStore()}`
  }
  const observer = { next: (text: string) => seen.push(text), error: (e: Error) => seen.push(e) }
  user.run('ann', () => mapInSubscriberContext(source, project).subscribe(observer))
  for (const value of [1, 2, 3]) source.next(value)
  expect(seen).toEqual(['1 for ann', new Error('2 for ann')])
  expect(source.observed).toBe(false)
})

it('stops a synchronous source when its subscriber leaves', () => {
  let emitted = 0
  range(0, 100)
    .pipe(
      tap(() => emitted++),
      inSubscriberContext,
      take(2),
    )
    .subscribe()
  expect(emitted).toBe(2)
})

it('counts a mapped call once, by how it ends', () => {
  const outcomesOf = (source: Observable<number>, project = (value: number) => value) => {
    const seen: string[] = []
    const note = (what: string) => () => seen.push(what)
    const counter = { start: note('start'), succeed: note('succeed'), fail: note('fail'), cancel: note('cancel') }
    mapInSubscriberContext(source, project, counter).subscribe({ error: () => {} }).unsubscribe()
    return seen.join()
  }
  const refuse = (): number => {
    throw new Error('refused')
  }
  expect([outcomesOf(of(1, 2)), outcomesOf(of(1), refuse), outcomesOf(new Observable(refuse as () => void)), outcomesOf(NEVER)]).toEqual([
    'start,succeed',
    'start,fail',
    'start,fail',
    'start,cancel',
  ])
})

it('asks the guard of a mapped call at each subscription', () => {
  const waiting: (() => unknown)[] = []
  const late = { subscribe: (source: Observable<number>, subscriber: never) => waiting.push(() => source.subscribe(subscriber)) }
  let hasEnded = false
  const call = mapInSubscriberContext(of(1), String, undefined, lateGuard(late as unknown as LateSubscriptions, () => hasEnded))
  const seen: string[] = []
  call.subscribe((text) => seen.push(text))
  hasEnded = true
  call.subscribe((text) => seen.push(text))
  expect(seen).toEqual(['1'])
  for (const work of waiting) work()
  expect(seen).toEqual(['1', '1'])
})
