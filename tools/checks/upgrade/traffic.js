/**
 * Calls, streams, topics, presence and NestJS between one process and each of its peers. Every
 * process both provides and calls, so each exchange crosses the builds in both directions.
 */
import { deepStrictEqual, ok } from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  NEVER,
  Subject,
  Subscription,
  defer,
  filter,
  firstValueFrom,
  forkJoin,
  interval,
  lastValueFrom,
  map,
  merge,
  repeat,
  startWith,
  timer,
  toArray,
} from 'rxjs'
import { startNest } from './nest-application.js'

const PAUSE_MS = 250
/** The pause of an exchange that has succeeded: busy processes would crowd a small machine. */
const REST_MS = 1_500
/** It never rests, so that calls are under way when a provider closes. */
const RESTLESS = 'request to a pool'
/** Longer than a restart on a loaded machine. */
const PATIENT = { timeoutMs: 60_000 }
/** How an exchange with one particular node may end while that node restarts. */
const ABSENT = new Set(['PEER_DOWN', 'NOT_SERVED', 'NOT_DELIVERED', 'REQUEST_TIMEOUT'])
const ROWS = Array.from({ length: 40 }, (_, index) => index)
/** What a process must receive from each peer, besides the answers to its own exchanges. */
const HEARD = ['topic', 'topic via bus', 'presence', 'Nest event', 'Nest fan-out']

/** @param {{ code?: string, cause?: { code?: string } }} error */
const codeOf = (error) => (error.code === 'REMOTE_ERROR' ? error.cause?.code : error.code)
const isAnything = () => true

/**
 * Starts the traffic. A wrong result, or an error that no restart explains, ends the process.
 *
 * @param {(entry: string) => Promise<any>} load imports an entry point of the build
 * @param {import('rx-cluster').ClusterNode} node
 * @param {number[]} peers that run this too
 * @param {{ isFounder: boolean }} options whether this process runs the release
 * @returns {Promise<{ missing: () => string[], forget: () => void, stop: () => Promise<void> }>}
 *   `missing` lists what has not succeeded since `forget`
 */
export async function startTraffic(load, node, peers, { isFounder }) {
  const rx = await load('index')
  const { pid } = node
  const seen = new Set()
  const forgotten = new Subject()
  const note = (/** @type {string} */ kind, /** @type {number} */ peer) =>
    void seen.add(`${kind} with ${peer}`)
  provide(rx, node)
  const nest = await startNest(await load('nestjs'), node, { peers, note, ...PATIENT })
  const running = new Subscription()
  running.add(publishAndListen(rx, node, note))
  running.add(trackAndWatch(rx, node, note))
  const exchanges = {
    ...exchangesOf(rx, node),
    ...nest.exchanges,
    ...retainedExchanges(rx, node, running, isFounder),
    ...mapExchanges(rx, node, running, isFounder),
  }
  for (const peer of peers) {
    for (const [kind, exchange] of Object.entries(exchanges)) {
      const mayRest = () => kind !== RESTLESS && seen.has(`${kind} with ${peer}`)
      const delay = () => merge(timer(mayRest() ? REST_MS : PAUSE_MS), forgotten)
      const attempt = defer(() => exchange(peer)).pipe(repeat({ delay }))
      running.add(
        attempt.subscribe({
          next: (hasSucceeded) => hasSucceeded === false || note(kind, peer),
          error: (cause) => {
            throw new Error(`process ${pid}: ${kind} with ${peer} has failed`, { cause })
          },
        }),
      )
    }
  }
  const kinds = [...Object.keys(exchanges), ...HEARD]
  const expected = peers.flatMap((peer) => kinds.map((kind) => `${kind} with ${peer}`))
  return {
    missing: () => expected.filter((one) => !seen.has(one)),
    forget: () => {
      seen.clear()
      forgotten.next(undefined)
    },
    stop: async () => {
      running.unsubscribe()
      await nest.close()
    },
  }
}

/** @param {any} rx @param {string} name */
const requestOf = (rx, name) => rx.defineRequest({ name, request: isAnything, reply: isAnything })
/** @param {any} rx @param {string} name */
const streamOf = (rx, name) => rx.defineStream({ name, request: isAnything, value: isAnything })

/** Serves until the node closes. @param {any} rx @param {import('rx-cluster').ClusterNode} node */
function provide(rx, node) {
  const { pid } = node
  const echo = (/** @type {{ msg: unknown }} */ { msg }) => sleep(5, { msg, pid })
  const narrow = { offer: true, concurrency: 1 }
  const fail = () => Promise.reject(Object.assign(new Error('no such row'), { code: 'NO_ROW' }))
  merge(
    rx.handle(node, requestOf(rx, 'echo'), echo, { offer: true }),
    rx.handle(node, requestOf(rx, `narrow-${pid}`), echo, narrow),
    rx.handle(node, requestOf(rx, `full-${pid}`), echo, narrow),
    rx.handle(node, requestOf(rx, `failing-${pid}`), fail, { offer: true }),
    rx.serve(node, streamOf(rx, `rows-${pid}`), () => ROWS),
    rx.serve(node, streamOf(rx, 'endless'), () => NEVER.pipe(startWith(pid)), { concurrency: 1 }),
  ).subscribe()
}

/**
 * @param {any} rx
 * @param {import('rx-cluster').ClusterNode} node
 * @returns {Record<string, (peer: number) => Promise<unknown>>} each resolves with false if it has
 *   to be tried again
 */
function exchangesOf(rx, node) {
  const { observe, oneOf, request } = rx
  let count = 0
  /** @param {unknown} target @param {string} name @param {number} [peer] who must answer */
  const ask = async (target, name, peer) => {
    const sent = { count: ++count, text: 'é' }
    const { msg } = await firstValueFrom(request(node, target, requestOf(rx, name), sent, PATIENT))
    deepStrictEqual(msg, { msg: sent, pid: peer ?? msg.pid })
  }
  /** @param {unknown} target @param {number} peer */
  const read = async (target, peer) => {
    const rows = observe(node, target, streamOf(rx, `rows-${peer}`), null, { demand: 8 })
    deepStrictEqual(await lastValueFrom(rows.pipe(toArray())), ROWS)
  }
  /** @param {Promise<unknown>} exchange @param {string} [code] with which it must fail */
  const unlessAbsent = (exchange, code) =>
    exchange.then(
      () => code === undefined,
      (error) => {
        if (codeOf(error) === code && code !== undefined) return true
        if (ABSENT.has(codeOf(error))) return false
        throw error
      },
    )
  /** @param {() => Promise<unknown>} call */
  const twice = (call) => lastValueFrom(forkJoin([call(), call()]))
  // A request that a closing node has taken may get no reply.
  const askPid = (/** @type {number} */ peer, /** @type {string} */ name) =>
    firstValueFrom(request(node, peer, requestOf(rx, name), null, { timeoutMs: 2_000 }))
  return {
    'request to a pid': (peer) =>
      unlessAbsent(askPid(peer, 'echo').then(({ msg }) => deepStrictEqual(msg.pid, peer))),
    'refused request to a pid': (peer) =>
      unlessAbsent(
        twice(() => askPid(peer, `full-${peer}`)),
        'OVERLOADED',
      ),
    // These must not fail, even during a restart.
    'request to a pool': () => ask(oneOf(), 'echo'),
    'keyed request to a pool': () => ask(oneOf({ key: `${count}` }), 'echo'),
    'requests that wait for a slot': (peer) => twice(() => ask(oneOf(), `narrow-${peer}`, peer)),
    'refused keyed request': (peer) =>
      unlessAbsent(
        twice(() => ask(oneOf({ key: 'key' }), `full-${peer}`, peer)),
        'OVERLOADED',
      ),
    'failing request': (peer) => unlessAbsent(ask(oneOf(), `failing-${peer}`), 'NO_ROW'),
    'stream from a pid': (peer) => unlessAbsent(read(peer, peer)),
    'stream from a service': (peer) => unlessAbsent(read(oneOf(), peer)),
    'refused and cancelled stream': (peer) => {
      const endless = observe(node, peer, streamOf(rx, 'endless'), null)
      return unlessAbsent(lastValueFrom(merge(endless, endless)), 'OVERLOADED')
    },
  }
}

/**
 * @param {any} rx
 * @param {import('rx-cluster').ClusterNode} node
 * @param {(kind: string, peer: number) => void} note
 * @returns {Subscription}
 */
function publishAndListen(rx, node, note) {
  const topics = {
    topic: rx.defineTopic({ name: 'direct', value: Number.isInteger }),
    'topic via bus': rx.defineTopic({ name: 'bus', value: Number.isInteger, via: 'bus' }),
  }
  const running = new Subscription()
  for (const [kind, topic] of Object.entries(topics)) {
    const latest = new Map()
    running.add(
      rx.listen(node, topic, 'count.*').subscribe(({ pid, incarnation, subject, msg }) => {
        deepStrictEqual(subject, `count.${pid}`)
        ok(msg > (latest.get(incarnation) ?? -1), `${kind} of ${pid} has repeated ${msg}`)
        latest.set(incarnation, msg)
        note(kind, pid)
      }),
    )
    const counts = interval(PAUSE_MS).pipe(rx.publish(node, topic, `count.${node.pid}`))
    running.add(counts.subscribe())
  }
  return running
}

/**
 * A peer counts once its entry is updated and that of its former process has left.
 *
 * @param {any} rx
 * @param {import('rx-cluster').ClusterNode} node
 * @param {(kind: string, peer: number) => void} note
 * @returns {Subscription}
 */
function trackAndWatch(rx, node, note) {
  const Online = rx.definePresence({ name: 'online', value: Number.isInteger })
  const owners = new Map()
  const changes = rx.presence(node, Online).pipe(map((update) => update.changes ?? update.entries))
  const running = changes.subscribe((entries) => {
    for (const { type, ref, pid, key } of entries) {
      deepStrictEqual(key, `user-${pid}`)
      if (type === 'leave') owners.delete(ref)
      else owners.set(ref, pid)
      const isOnly = [...owners.values()].filter((owner) => owner === pid).length === 1
      if (type === 'update' && isOnly) note('presence', pid)
    }
  })
  const entry = interval(PAUSE_MS).pipe(rx.track(node, Online, `user-${node.pid}`))
  running.add(entry.subscribe())
  return running
}

/**
 * Only processes of the release publish `founded`, so this build has it only by a fetch.
 *
 * @param {any} rx
 * @param {import('rx-cluster').ClusterNode} node
 * @param {Subscription} running
 * @param {boolean} isFounder
 * @returns {Record<string, (peer: number) => Promise<boolean>>}
 */
function retainedExchanges(rx, node, running, isFounder) {
  const State = rx.defineTopic({ name: 'state', value: Number.isInteger, retain: 1 })
  const keep = (/** @type {string} */ subject) =>
    running.add(NEVER.pipe(startWith(node.pid), rx.publish(node, State, `${subject}.${node.pid}`)).subscribe())
  running.add(rx.listen(node, State, 'founded.*').subscribe())
  if (isFounder) keep('founded')
  keep('started')
  running.add(interval(PAUSE_MS).pipe(map(() => node.pid), rx.publish(node, State, `live.${node.pid}`)).subscribe())
  /** @type {(subject: string, isReplayed: boolean) => (peer: number) => Promise<boolean>} */
  const hears = (subject, isReplayed) => (peer) => {
    const heard = rx.listen(node, State, `${subject}.${peer}`).pipe(
      filter(({ replayed }) => isReplayed || !replayed),
      map(({ msg, pid, replayed = false }) => (deepStrictEqual([msg, pid], [peer, peer]), replayed === isReplayed)),
    )
    return firstValueFrom(heard, { defaultValue: false })
  }
  return {
    'retained message of the release': hears('founded', true),
    'retained message': hears('started', true),
    'live message of a retained topic': hears('live', false),
  }
}

/**
 * Each process sets a new subject at every step, and clears those before. Only processes of the
 * release write `founded`, so this build has those values only by a fetch.
 *
 * @param {any} rx
 * @param {import('rx-cluster').ClusterNode} node
 * @param {Subscription} running
 * @param {boolean} isFounder
 * @returns {Record<string, (peer: number) => Promise<boolean>>}
 */
function mapExchanges(rx, node, running, isFounder) {
  const { pid } = node
  const Steps = rx.defineTopic({ name: 'steps', value: Number.isInteger, retain: 1 })
  const steps = rx.retainedMap(node, Steps)
  running.add(steps.subscribe())
  /** @param {string} prefix @returns {string[]} */
  const subjectsOf = (prefix) => [...steps.values.keys()].filter((subject) => subject.startsWith(prefix))
  if (isFounder) for (const row of ROWS) rx.publishOne(node, Steps, `founded.${pid}.${row}`, row)
  const step = () => {
    for (const subject of subjectsOf(`step.${pid}.`)) rx.clearRetained(node, Steps, subject)
    rx.publishOne(node, Steps, `step.${pid}.${Date.now()}`, pid)
  }
  running.add(interval(PAUSE_MS).subscribe(step))
  return {
    'complete map with the values of the release': async (peer) =>
      steps.complete && ROWS.every((row) => steps.values.get(`founded.${peer}.${row}`) === row),
    'change and clearing in a map': async (peer) => {
      const before = subjectsOf(`step.${peer}.`)
      await sleep(2 * PAUSE_MS)
      const after = subjectsOf(`step.${peer}.`)
      return after.length === 1 && !before.includes(after[0])
    },
  }
}
