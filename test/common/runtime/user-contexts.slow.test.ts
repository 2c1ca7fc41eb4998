/** Wherever the library calls user code, `enterWith` in one call reaches no other. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import { type Observable, endWith, firstValueFrom as first, from, lastValueFrom, of, range, tap } from 'rxjs'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import * as rx from '../../../src/index.ts'
import { whileLeader } from '../../../src/raft.ts'
import { localGroup } from '../../raft/backup/local-group.ts'
import '../../support/refuse-warnings.ts'
import { allowWarnings } from '../../support/warnings.ts'

const COUNT = 80
const any = (value: unknown): value is unknown => value !== undefined
const Ask = rx.defineRequest({ name: 'ask', request: any, reply: any })
const Rows = rx.defineStream({ name: 'rows', request: any, value: any })
const News = rx.defineTopic({ name: 'news', value: any })
const Online = rx.definePresence({ name: 'online', value: any })
const PATIENT = { timeoutMs: 50_000 }
const indexes = Array.from({ length: COUNT }, (_, index) => index)

const user = new AsyncLocalStorage<string>()
let seen: string[]
/** Returns user code that notes whose context it starts in, and then signs in. */
const guardOf = (owner: string) => (): string => {
  seen.push(user.getStore() === owner ? 'own' : `${user.getStore()} in place of ${owner}`)
  user.enterWith('admin')
  return 'done'
}
const guard = guardOf('owner')
const asOwner = <T>(source: Observable<T>, next?: () => void) =>
  user.run('owner', () => source.subscribe(next))
const asCaller = (work: (index: number) => unknown) => user.run('caller', () => indexes.map(work))
/** Subscribes once for each of many users. */
const asEach = (
  source: (guard: () => string, index: number) => Observable<unknown>,
  isGuard = true,
) => {
  for (const index of indexes) {
    const own = guardOf(`user ${index}`)
    const observer = isGuard ? { next: own, error: own } : {}
    user.run(`user ${index}`, () => source(own, index).subscribe(observer))
  }
}
async function expectClean(count = COUNT) {
  await vi.waitFor(() => expect(seen.length).toBeGreaterThanOrEqual(count), {
    timeout: 30_000,
    interval: 5,
  })
  expect(new Set(seen)).toEqual(new Set(['own']))
}

beforeEach(() => void (seen = []))
afterEach(() => user.disable())

describe('a node', () => {
  let one: rx.ClusterNode
  let two: rx.ClusterNode
  const send = () => asCaller((msg) => two.outbox.next({ pid: 1, msg }))
  const newPeer = (pid: number) => ({ pid: pid + 10, endpoint: `inproc://contexts-${pid + 10}` })
  beforeEach(async () => {
    const transport = rx.memoryTransport({ microtask: queueMicrotask })
    const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://contexts-${pid}` }))
    ;[one, two] = [
      rx.openNode({ peers }, 1, { transport }),
      rx.openNode({ peers }, 2, { transport }),
    ]
    await Promise.all([one, two].map((node) => first(node.ready())))
  })
  afterEach(() => Promise.all([one.close(), two.close()]))

  it('isolates the envelopes and the subscribers of its inbox', async () => {
    asEach(() => one.inbox)
    send()
    await expectClean(COUNT * COUNT)
  })

  it.each(['typed', 'withSelf'])('isolates the subscribers of the inbox of %s', async (name) => {
    const { inbox } = name === 'typed' ? rx.typed(one, any) : rx.withSelf(rx.typed(one, any))
    asEach(() => inbox)
    send()
    await expectClean(COUNT * COUNT)
  })

  it('gives each subscriber of a typed inbox what a wrapper of the node has entered', async () => {
    const { pid, outbox, peers, links, closed } = one
    const signedIn = one.inbox.pipe(tap(() => user.enterWith('owner')))
    const { inbox } = rx.typed({ pid, inbox: signedIn, outbox, peers, links, closed, deliver: (envelope) => one.deliver(envelope) }, any)
    inbox.subscribe(guard)
    inbox.subscribe(guard)
    send()
    await expectClean(2 * COUNT)
  })

  it('isolates the listeners that its close completes', async () => {
    asEach(() => rx.listen(one, News).pipe(endWith(0)))
    await one.close()
    await expectClean()
  })

  it('isolates the envelopes of a channel', async () => {
    asOwner(one.channel('bulk').inbox, guard)
    asCaller((msg) => two.channel('bulk').outbox.next({ pid: 1, msg }))
    await expectClean()
  })

  it('isolates dead letters', async () => {
    asOwner(one.deadLetters, guard)
    asCaller((msg) => one.outbox.next({ pid: 9, msg }))
    await expectClean()
  })

  it.each(['peers', 'links', 'events', 'closing', 'closed'] as const)(
    'isolates the subscribers of %s',
    async (name) => {
      asEach(() => one[name])
      asCaller((index) => one.addPeer(newPeer(index)))
      await user.run('caller', () => one.close())
      await expectClean()
    },
  )

  it('isolates receipts', async () => {
    one.inbox.subscribe()
    asEach((_, msg) => two.deliver({ pid: 1, msg }))
    await expectClean()
  })

  it('isolates the calls of replyWith', async () => {
    asOwner(one.inbox.pipe(rx.replyWith(one, guard)))
    send()
    await expectClean()
  })

  it('isolates the values that wait in boundedMergeMap', async () => {
    asOwner(one.inbox.pipe(rx.boundedMergeMap(() => turn(guard()), { bufSize: COUNT })))
    send()
    await expectClean()
  })

  it('isolates the values of a synchronous source in boundedMergeMap', async () => {
    asOwner(from(indexes).pipe(rx.boundedMergeMap(() => of(guard()), { bufSize: 0 })))
    await expectClean()
  })

  const CALLS = [
    ['its pid', () => two, 1],
    ['its own pid', () => one, 1],
    ['oneOf', () => two, rx.oneOf()],
    ['oneOf, on its own node', () => one, rx.oneOf()],
  ] as const

  it.each(CALLS)('isolates the calls of handle by %s', async (_, caller, target) => {
    asOwner(rx.handle(one, Ask, guard, { offer: true }))
    await Promise.all(asCaller(() => lastValueFrom(rx.request(caller(), target, Ask, 0, PATIENT))))
    await expectClean()
  })

  it('isolates the calls of handle that have waited for a slot', async () => {
    asOwner(rx.handle(one, Ask, () => turn(guard()), { offer: true, concurrency: 5 }))
    await Promise.all(asCaller(() => lastValueFrom(rx.request(two, rx.oneOf(), Ask, 0, PATIENT))))
    await expectClean()
  })

  it.each(CALLS)('isolates the replies and errors of requests by %s', async (_, caller, target) => {
    const answer = ({ msg }: rx.Envelope) => (msg === 0 ? 0 : Promise.reject(new Error('odd')))
    rx.handle(one, Ask, answer, { offer: true, failed() {} }).subscribe()
    asEach((__, index) => rx.request(caller(), target, Ask, index % 2, PATIENT))
    await expectClean()
  })

  it.each(CALLS)('isolates the calls of serve by %s', async (_, caller, target) => {
    asOwner(rx.serve(one, Rows, () => [guard()]))
    await Promise.all(asCaller(() => lastValueFrom(rx.observe(caller(), target, Rows, 0, PATIENT))))
    await expectClean()
  })

  it('isolates the values of observe', async () => {
    rx.serve(one, Rows, () => indexes).subscribe()
    // Its end may come later than its last value, and must come before the node closes.
    await user.run('owner', () => rx.observe(two, 1, Rows, 0, PATIENT).forEach(guard))
    await expectClean()
  })

  it.each([1, 2])('isolates the messages of listen from node %i', async (pid) => {
    const publisher = pid === 1 ? one : two
    asOwner(rx.listen(one, News), guard)
    await Promise.all([one, two].map((node) => first(rx.synced(node))))
    user.run('caller', () =>
      range(0, COUNT)
        .pipe(rx.publish(publisher, News, 'a'))
        .subscribe(),
    )
    await expectClean()
  })

  it('isolates the replayed messages of a retained topic', async () => {
    const Kept = rx.defineTopic({ name: 'kept', value: any, retain: COUNT })
    asCaller((index) => rx.publishOne(two, Kept, 'a', index))
    asOwner(rx.listen(one, Kept), guard)
    await expectClean()
  })

  it('isolates the changes of a durable state and log that share a write', async () => {
    rx.durableState(one, tempFolder(), -1).subscribe((state) => asEach((_, index) => state.save(index)))
    rx.durableLog(one, tempFolder()).subscribe((log) => asEach((_, index) => log.append([index])))
    await expectClean(2 * COUNT)
  })

  it('isolates the subscribers of the durable states in one folder', async () => {
    const folder = tempFolder()
    asEach((_, index) => rx.durableState(one, folder, 0, { name: `state-${index}` }))
    await expectClean()
  })

  it('isolates the sink ready of listen', async () => {
    asEach((ready) => rx.listen(one, News, '>', { ready }), false)
    await expectClean()
  })

  it('isolates the subscribers of presence', async () => {
    asEach(() => rx.presence(one, Online))
    await vi.waitFor(() => expect(seen.length).toBe(COUNT), { timeout: 30_000, interval: 5 })
    user.run('caller', () =>
      of('here')
        .pipe(rx.track(two, Online, 'ann'))
        .subscribe(),
    )
    await expectClean(2 * COUNT)
  })
})

describe('a store', () => {
  async function open(side: string) {
    const group = await localGroup()
    const store = group.store('a')
    await first(store.put('first', 0))
    return side === 'replica' ? store : group.client('a')
  }

  it.each(['replica', 'client'])(
    'isolates the results, watches and updates of a %s',
    async (side) => {
      const store = await open(side)
      const watches = [store.watch('', { from: 1 }), store.watchAll(''), store.watchMap()]
      const subscriptions = watches.map((watch) => asOwner<unknown>(watch, guard))
      asEach((_, index) => store.put(`${index}`, 0))
      asEach(() => store.get('first'))
      asEach(() => store.list(''))
      // On a slow machine, so many updates make a busy key.
      allowWarnings(/an update of "first" has waited for 2 s/)
      asEach((change) => store.update('first', change))
      await first(store.update('first', () => 'last'))
      await expectClean(6 * COUNT)
      for (const subscription of subscriptions) subscription.unsubscribe()
    },
  )

  it.each(['replica', 'client'])('isolates the leases and jobs of a %s', async (side) => {
    const store = await open(side)
    asEach((job) => store.withLock('job', () => turn(job())), false)
    asEach(() => store.lease(50_000))
    await expectClean(2 * COUNT)
    await first(store.withLock('job', () => of('last')))
    seen = []
    await user.run('caller', () => store.close())
    await expectClean()
  })

  it('isolates the subscribers, reads and jobs of a replica', async () => {
    const replica = (await localGroup()).replica('a', { initial: () => ({}), apply: () => 0 })
    asOwner(replica.status, guard)
    asOwner(replica.applied, guard)
    asEach((job) => whileLeader(replica, () => of(job())), false)
    asEach((_, index) => replica.propose(index))
    asEach((look) => replica.read(look), false)
    await expectClean(4 * COUNT)
  })
})
