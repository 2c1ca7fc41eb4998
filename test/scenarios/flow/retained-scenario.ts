/** Retained topics: publishers, early and late listeners, maps, tombstones and full queues, under faults. */
import * as t from 'io-ts'
import { EMPTY, type Observable, defer, finalize, ignoreElements, interval, merge, mergeMap, takeUntil, takeWhile, tap, timer } from 'rxjs'
import { type ClusterNode, type RetainedMap, type TopicMessage, clearRetained, defineTopic, listen, publishOne, retainedMap } from '../../../src/index.ts'
import { findFlow } from '../../../src/services/flow/flow.ts'
import { violationsOf } from '../../../src/services/flow/retained/retained-topics.ts'
import { DEFAULT_KINDS, type Scenario, type World } from '../../../src/testing.ts'

/** `n` counts a publisher's messages of one subject. `after` is the last that its node had received. */
const Value = t.type({ name: t.string, n: t.number, all: t.number, after: t.string, padding: t.string })
const Lines = defineTopic({ name: 'lines', value: Value, retain: 4 })
const Last = defineTopic({ name: 'last', value: Value, retain: 1 })
const TOPICS = [Lines, Last]
const CLEARED = 'b.cleared'
const SUBJECTS = ['a.x', 'a.y', 'b.x', CLEARED]
const UNTIL_MS = 66_000
const RECOVERY_MS = 36_000

type Topic = (typeof TOPICS)[number]
type Message = TopicMessage<t.TypeOf<typeof Value>>

const below = (count: number) => Math.floor(Math.random() * count)
const pick = <T>(...values: T[]) => values[below(values.length)] as T

function assert(holds: boolean, text: string): void {
  if (!holds) throw new Error(text)
}

/** What one listener has emitted. It throws at the first message that breaks a rule. */
class View {
  readonly bySubject = new Map<string, string[]>()
  readonly #topic: Topic
  readonly #last = new Map<string, number>()
  /** By pid, the publishers and subjects that have had a message since its last `missed`. */
  readonly #gapless = new Map<number, Set<string>>()
  readonly #replaced = new Set<string>()

  constructor(topic: Topic) {
    this.#topic = topic
  }

  missed(pid: number) {
    this.#gapless.delete(pid)
  }

  next({ pid, incarnation, subject, msg, replayed }: Message) {
    const key = `${incarnation} ${subject}`
    const [last, gapless] = [this.#last.get(key) ?? 0, this.#gapless.get(pid) ?? new Set<string>()]
    assert(msg.n > last, `${msg.name} follows ${last}`)
    // With one message per subject, a later one of another publisher hides it.
    const mustFollow = this.#topic === Lines && subject !== CLEARED && gapless.has(key)
    assert(!mustFollow || msg.n === last + 1, `${msg.name} follows ${last} without a report`)
    assert(this.#topic === Lines || !this.#replaced.has(msg.name), `${msg.name} follows its successor`)
    // A third node may supply some subjects of a publisher that is out of reach, ahead of the others.
    assert(replayed === true || msg.all > (this.#last.get(incarnation) ?? 0), `${msg.name} follows a later message of its publisher`)
    this.#last.set(key, msg.n)
    if (replayed !== true) this.#last.set(incarnation, msg.all)
    this.#gapless.set(pid, gapless.add(key))
    this.#replaced.add(msg.after)
    this.bySubject.set(subject, [...(this.bySubject.get(subject) ?? []), msg.name])
  }
}

/** A map, and the copy that its changes build. */
interface MapView {
  readonly topic: Topic
  readonly pattern: string
  readonly map: RetainedMap<Message['msg']>
  readonly copy: Map<string, Message['msg']>
  told?: string
}

const textOf = (values: ReadonlyMap<string, Message['msg']>) => `${[...values.values()].map(({ name }) => name).toSorted()}`

function watchMap(node: ClusterNode, topic: Topic, pattern: string, { maps }: State) {
  return defer(() => {
    const view: MapView = { topic, pattern, map: retainedMap(node, topic, pattern), copy: new Map() }
    const { map, copy } = view
    maps.add(view)
    return map.pipe(
      tap(({ values, changes, complete, waitingFor, unreached }) => {
        const told = `${waitingFor}${unreached}`
        assert(changes.length > 0 || view.told !== told, 'a map emits no news')
        assert(complete === (waitingFor.length === 0) && complete === map.complete, 'a map contradicts itself')
        view.told = told
        for (const change of changes) {
          if (change.type === 'remove') assert(copy.delete(change.subject) && change.reason === 'cleared', `${change.subject} is removed wrongly`)
          else {
            assert(copy.get(change.subject)?.after !== change.value.name, `a map goes back to ${change.value.name}`)
            copy.set(change.subject, change.value)
          }
        }
        assert(textOf(copy) === textOf(values), `the changes give ${textOf(copy)}, but the map has ${textOf(values)}`)
      }),
      finalize(() => maps.delete(view)),
    )
  })
}

class State {
  isStopped = false
  isClosed = false
  /** The listeners that stay, with their patterns. */
  readonly views: { topic: Topic; pattern: string; view: View }[] = []
  readonly maps = new Set<MapView>()
  readonly published = new Map<string, number>()
  readonly received = new Map<string, string>()
}
const states = new WeakMap<ClusterNode, State>()

/** A node that runs the protocol. `run` runs work in its process. */
export const memberOf = (node: ClusterNode, run: (work: (node: ClusterNode) => unknown) => void) => ({ pid: node.pid, state: states.get(node) as State, run })
type Member = ReturnType<typeof memberOf>

function watch(node: ClusterNode, topic: Topic, pattern: string, view: View, state?: State) {
  return listen(node, topic, pattern, { missed: ({ pid }) => view.missed(pid) }).pipe(
    tap((message) => {
      view.next(message)
      state?.received.set(`${topic.name} ${message.subject}`, message.msg.name)
    }),
  )
}

function publishSome(node: ClusterNode, { published, received, maps }: State) {
  const count = (key: string) => published.set(key, (published.get(key) ?? 0) + 1).get(key) as number
  for (let left = pick(0, 1, 1, 6); left > 0; left--) {
    const [topic, subject] = [pick(...TOPICS), pick(...SUBJECTS)]
    const key = `${topic.name} ${subject}`
    let written: string | undefined
    if (subject === CLEARED && below(3) === 0) clearRetained(node, topic, subject)
    else {
      const n = count(key)
      const value = { name: `${key} ${n} of ${node.pid}/${node.incarnation}`, n, all: count('') }
      const padding = 'x'.repeat(pick(0, 0, 0, 3_000))
      publishOne(node, topic, subject, { ...value, after: received.get(key) ?? '', padding })
      written = value.name
    }
    for (const view of maps) {
      if (view.topic === topic && matches(view.pattern, subject)) assert(view.map.values.get(subject)?.name === written, `a map lacks its node's own write of ${key}`)
    }
  }
}

export const retainedScenario: Scenario = {
  peers: [3, 4],
  untilMs: UNTIL_MS,
  recoveryMs: RECOVERY_MS,
  // The checks read the views of the nodes.
  strict: { allow: ['no output'] },
  faults: { kinds: [...DEFAULT_KINDS, 'skew'], everyMs: 2_500, durationMs: 3_500 },
  limits: { maxMessageBytes: 4_096, windowBytes: 8_192, bufBytes: 4_096, peerTimeoutMs: 9_000 },
  // A deploy, in half of the seeds.
  commands: (random, { peers }) =>
    Array.from({ length: random() < 0.5 ? peers : 0 }, (_, at) => ({ atMs: 8_000 + 3_000 * at, pid: at + 1, name: 'close' })),
  protocol: (node, _, commands) => {
    const state = new State()
    states.set(node, state)
    commands.subscribe(() => ((state.isStopped = true), void node.close()))
    node.closed.subscribe(() => (state.isClosed = true))
    const ticks = (ms: number) => interval(ms).pipe(takeWhile(() => !state.isStopped))
    const stay = (topic: Topic, pattern: string) =>
      defer(() => {
        const view = new View(topic)
        state.views.push({ topic, pattern, view })
        return watch(node, topic, pattern, view, state)
      })
    const visit = (topic: Topic, pattern: string) =>
      below(8) === 0
        ? stay(topic, pattern)
        : watch(node, topic, pattern, new View(topic), state).pipe(takeUntil(timer(below(4_000))))
    return merge(
      ...TOPICS.map((topic) => pick(EMPTY, stay(topic, 'a.*'), stay(topic, '>'), stay(topic, '>'))),
      ticks(pick(400, 1_100, 7_000)).pipe(tap(() => publishSome(node, state))),
      ticks(pick(1_700, 60_000)).pipe(mergeMap(() => visit(pick(...TOPICS), pick('>', 'a.*', '*.x', 'b.x', CLEARED)))),
    ).pipe(ignoreElements())
  },
  checks: (world, { healedMs }) => {
    const all = () => world.pids.filter((pid) => world.alive(pid)).map((pid) => memberOf(world.node(pid), (work) => world.as(pid, work)))
    world.always('the feeds keep their invariants', () => all().flatMap(({ pid }) => violationsOf(findFlow(world.node(pid))!))[0] ?? true)
    for (let atMs = 8_000; atMs < UNTIL_MS - RECOVERY_MS + 2_000; atMs += 400) {
      world.at(atMs, () => all().forEach(({ pid, state }) => state.isClosed && world.restart(pid)))
    }
    if (healedMs !== undefined) checkAgreement(world, all, healedMs, RECOVERY_MS)
  },
}

/** Stops the publishers at `healedMs`, and requires that all nodes agree at the end of the recovery. */
export function checkAgreement(world: World, all: () => Member[], healedMs: number, recoveryMs: number): void {
  world.at(healedMs, () => all().forEach(({ state }) => (state.isStopped = true)))
  world.at(healedMs + 2_000, () => all().forEach(({ state }) => (state.isStopped = true)))
  /** What each listener that stays has emitted, before the last listeners come and make their nodes fetch. */
  const stayed: { pid: number; topic: Topic; pattern: string; names: Map<string, string[]> }[] = []
  const maps: (MapView & { pid: number })[] = []
  const last: { pid: number; topic: Topic; view: View }[] = []
  world.at(healedMs + recoveryMs - 6_000, () => {
    for (const { pid, state, run } of all()) {
      for (const view of state.maps) maps.push({ ...view, pid, copy: new Map(view.copy) })
      for (const { view, ...one } of state.views) stayed.push({ pid, ...one, names: new Map(view.bySubject) })
      for (const topic of TOPICS) {
        const view = new View(topic)
        last.push({ pid, topic, view })
        run((node) => watch(node, topic, '>', view).subscribe())
      }
    }
  })
  world.at(healedMs + recoveryMs - 1_000, () =>
    world.always('the nodes agree', () => {
      for (const { pid, topic, view } of last) {
        for (const subject of SUBJECTS) {
          const names = view.bySubject.get(subject) ?? []
          const first = last.find((one) => one.topic === topic)?.view.bySubject.get(subject) ?? []
          if (`${names}` !== `${first}`) return `node ${pid} replays ${names}, and another ${first}`
          const published = all().reduce((sum, { state }) => sum + (state.published.get(`${topic.name} ${subject}`) ?? 0), 0)
          if (subject !== CLEARED && names.length < Math.min(published, topic.retain ?? 0)) return `node ${pid} replays only [${names}] of ${subject}`
          for (const one of maps.filter((other) => other.topic === topic && matches(other.pattern, subject))) {
            if (one.told !== '') return `a map of node ${one.pid} still waits for ${one.told}`
            const name = one.copy.get(subject)?.name
            if (name !== names.at(-1)) return `${names} is retained, but a map of node ${one.pid} has ${name}`
          }
          for (const one of stayed.filter((other) => other.topic === topic && matches(other.pattern, subject))) {
            const heard = one.names.get(subject) ?? []
            const lacks = topic === Last ? names.length > 0 && heard.at(-1) !== names[0] : names.some((name) => !heard.some((other) => isAtOrAfter(other, name)))
            if (lacks) return `${names} is retained, but a listener of node ${one.pid} has got ${heard.slice(-5)}`
          }
        }
      }
      return true
    }),
  )
}

/** The same with maps, and with faults that last until peers are lost. */
export const retainedMapScenario: Scenario = {
  ...retainedScenario,
  faults: { kinds: [...DEFAULT_KINDS, 'skew'], everyMs: 4_000, durationMs: 12_000 },
  protocol: (node, local, commands) => {
    const listeners = retainedScenario.protocol?.(node, local, commands) as Observable<never>
    const state = states.get(node) as State
    const some = () => watchMap(node, pick(...TOPICS), pick('>', 'a.*', '*.x', 'b.>', CLEARED), state)
    const visits = interval(2_300).pipe(
      takeWhile(() => !state.isStopped),
      mergeMap(() => some().pipe(takeUntil(timer(pick(10, 3_000, UNTIL_MS))))),
    )
    return merge(listeners, some(), visits).pipe(ignoreElements())
  },
}

/** A message that turns up after its publisher's next one cannot be emitted. `View` has required the report. */
function isAtOrAfter(...names: [string, string]): boolean {
  const [a, b] = names.map((name) => name.split(' ')) as [string[], string[]]
  return a[4] === b[4] && Number(a[2]) >= Number(b[2])
}

function matches(pattern: string, subject: string): boolean {
  return new RegExp(`^${pattern.replace('*', '[^.]+').replace('>', '.+')}$`).test(subject)
}
