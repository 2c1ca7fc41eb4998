/**
 * What docs/protocols/node.md promises, under everything that happens to processes, lines, addresses
 * and peers: all of it as commands, so that `explore` shrinks them.
 */
import { Subject } from 'rxjs'
import type { Limits } from '../../../src/common/model/limits.ts'
import type { Pid } from '../../../src/common/model/pid.ts'
import type { Plan, PlanCommand, Scenario } from '../../../src/testing.ts'
import type { Random } from '../../../src/common/base/seeded-random.ts'
import type { SimWorld } from '../../../src/testing/simulation/sim-world.ts'
import { BROADCAST } from '../../../src/common/model/pid.ts'
import { DEFAULT_LIMITS } from '../../../src/common/model/limits.ts'
import { IDEAL_CONDITIONS } from '../../../src/testing/simulation/network/conditions.ts'
import { Processes } from './processes.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'

const FAULTS_MS = 20_000
/** A process that gave way to a newer one tries again after 30 s. */
const RECOVERY_MS = 60_000
const LAST_MS = 10_000

type Numbers = readonly number[]
type Action = (processes: Processes, pid: Pid, other: Pid, numbers: Numbers) => void

/** What a command does with a pid, another one, and two numbers below 1. */
const ACTIONS: Readonly<Record<string, Action>> = {
  send: (processes, from, to, [count = 0, bytes = 0]) =>
    processes.send({ from, to, count: 1 + Math.floor(count * 12), bytes: Math.floor(bytes * 400) }),
  sendLarge: (processes, from, to, [count = 0, bytes = 0]) => {
    const large = Math.floor(bytes * 50_000)
    processes.send({ from, to, count: 1 + Math.floor(count * 4), bytes: large })
  },
  sendShort: (processes, from, to, [count = 0, ttl = 0]) => {
    const ttlMs = Math.floor(ttl * 1_000)
    processes.send({ from, to, count: 1 + Math.floor(count * 4), bytes: 10, ttlMs })
  },
  broadcast: (processes, from, _to, [count = 0, bytes = 0]) =>
    processes.send({
      from,
      to: BROADCAST,
      count: 1 + Math.floor(count * 4),
      bytes: Math.floor(bytes * 400),
    }),
  ask: (processes, from, to, [count = 0, bytes = 0]) =>
    processes.ask({ from, to, count: 1 + Math.floor(count * 4), bytes: Math.floor(bytes * 300) }),
  askPaused: (processes, from, to, [count = 0, pause = 0]) =>
    processes.askPaused({ from, to, count: 1 + Math.floor(count * 4), bytes: 60 }, pause * 3_000),
  crash: (processes, pid) => processes.crash(pid),
  crashNewest: (processes, pid) => processes.crash(pid, -1),
  restart: (processes, pid) => {
    processes.crash(pid)
    processes.start(pid)
  },
  start: (processes, pid) => processes.start(pid),
  close: (processes, pid) => processes.close(pid),
  replace: (processes, pid) => {
    processes.close(pid)
    processes.start(pid)
  },
  stop: (processes, pid) => processes.stop(pid, true),
  continue: (processes, pid) => processes.stop(pid, false),
  route: (processes, pid, _other, [alias = 0, index = 0]) =>
    processes.route(pid, Math.floor(alias * 2), Math.floor(index * 3)),
  routeBoth: (processes, pid, _other, [, index = 0]) => {
    for (const alias of [0, 1]) processes.route(pid, alias, Math.floor(index * 3))
    processes.network.reset(pid, _other)
  },
  move: (processes, pid, other, [alias = 0]) =>
    processes.each(pid, ({ node }) => node.addPeer(processes.peer(other, Math.floor(alias * 2)))),
  remove: (processes, pid, other) => processes.each(pid, ({ node }) => node.removePeer(other)),
  add: (processes, pid, other) =>
    processes.each(pid, ({ node }) => node.addPeer(processes.peer(other, 0))),
  addAgain: (processes, pid, other, [alias = 0]) =>
    processes.each(pid, ({ node }) => {
      node.removePeer(other)
      node.addPeer(processes.peer(other, Math.floor(alias * 2)))
    }),
  setKeys: (processes, pid, other, [own = 0, published = 0]) => {
    const indices = ([0, 1] as const).filter(
      (index) => published < 0.5 || index === (own < 0.5 ? 0 : 1),
    )
    processes.setKeys(pid, own < 0.5 ? 0 : 1, indices)
    processes.each(other, ({ node }) => node.addPeer(processes.peer(pid, 0)))
  },
  pause: (processes, pid) =>
    processes.each(pid, ({ node, pauses }) => void pauses.push(node.pause())),
  resume: (processes, pid) => processes.each(pid, ({ pauses }) => void pauses.pop()?.unsubscribe()),
  subscribe: (processes, pid) => processes.subscribe(pid),
  reset: ({ network }, pid, other) => network.reset(pid, other),
  cut: ({ network, conditions }, pid, other) => {
    conditions.cut(pid, other)
    network.conditionsChanged()
  },
  restore: ({ network, conditions }, pid, other) => {
    conditions.restore(pid, other)
    network.conditionsChanged()
  },
  // No TCP does this, but a frame that ZeroMQ drops is lost, too.
  garble: ({ conditions }, from, to, [drop = 0, others = 0]) =>
    conditions.shape({ from, to }, { drop: drop / 2, duplicate: others / 2, reorder: others / 2 }),
  slow: ({ conditions }, from, to, [ms = 0, bandwidth = 0]) =>
    conditions.shape(
      { from, to },
      {
        delay: { kind: 'uniform', fromMs: 0, toMs: Math.floor(ms * 300) },
        bandwidth: bandwidth < 0.5 ? Infinity : 20_000,
      },
    ),
}

const NAMES = Object.keys(ACTIONS)
const SENDING = ['send', 'send', 'send', 'sendLarge', 'sendShort', 'broadcast', 'ask', 'askPaused']
const OTHERS = NAMES.filter((name) => !SENDING.includes(name))

/** What differs between seeds beside the commands. */
interface Setting {
  /** The pids that share a process. */
  readonly groups: readonly (readonly Pid[])[]
  readonly delayMs: number
  readonly limits: ReadonlyMap<Pid, Limits>
  readonly isSubscribed: boolean
  readonly isKeyed: boolean
}

function settingOf(seed: number): Setting {
  const random = seededRandom(seed)
  const groups = [
    [[1], [2]],
    [[1], [2], [3]],
    [[1], [2, 3]],
    [
      [1, 2],
      [3, 4],
    ],
  ]
  const onRestart = random() < 0.7 ? 'dead-letter' : 'resend'
  const rejects = random() < 0.5
  return {
    groups: groups[Math.floor(random() * groups.length)] ?? [],
    // Much is on the way when something happens.
    delayMs: random() < 0.4 ? 1 : Math.floor(random() * 100),
    limits: new Map([1, 2, 3, 4].map((pid) => [pid, { ...randomLimits(random, onRestart, rejects), ...lazinessOf(seed + pid) }])),
    isSubscribed: random() < 0.7,
    isKeyed: random() < 0.3,
  }
}

/** A third of the nodes are lazy. Sessions end within a round trip, between bursts, or late. */
function lazinessOf(number: number): Partial<Limits> {
  return number % 3 === 0 ? { connect: 'lazy', idleMs: [40, 400, 60_000][(number / 3) % 3] } : {}
}

/** Some kinds of action in each seed: fewer of them go further together. */
function randomCommands(
  random: Random,
  { seed, healedMs = FAULTS_MS }: Plan,
): readonly PlanCommand[] {
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
  const { groups, limits } = settingOf(seed)
  const pids = groups.flat()
  // REFUSED needs the rejections in the ACK before it: a single lost frame would hide them.
  const rejects = [...limits.values()].some(({ maxMessageValues }) => maxMessageValues < 10)
  const kinds = OTHERS.filter((name) => random() < 0.4 && !(rejects && name === 'garble'))
  const sendsMuch = 0.3 + random() * 0.5
  const count = 20 + Math.floor(random() * 120)
  const number = (): number => Math.floor(random() * 100) / 100
  // Bursts: much happens at once, or within a round trip.
  let atMs = 0
  return Array.from({ length: count }, () => {
    atMs +=
      random() < 0.5 ? Math.floor(random() * 4) : Math.floor((random() * 4 * healedMs) / count)
    const name = random() < sendsMuch || kinds.length === 0 ? pick(SENDING) : pick(kinds)
    const pid = pick(pids)
    const other = pick(pids.filter((each) => each !== pid))
    return { atMs, pid: 1, name, args: [pid, other, number(), number()] }
  }).filter((command) => command.atMs < healedMs)
}

function randomLimits(random: Random, onRestart: Limits['onRestart'], rejects: boolean): Limits {
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
  return {
    ...DEFAULT_LIMITS,
    onRestart,
    maxMessageBytes: rejects ? pick([10_000, 16 * 2 ** 20]) : 16 * 2 ** 20,
    maxMessageValues: rejects ? 5 : 2 ** 16,
    overflow: pick(['drop-newest', 'drop-oldest']),
    bufSize: pick([5, 50, 5_000, 5_000]),
    windowBytes: pick([1_000, 20_000, 8 * 2 ** 20]),
    ttlMs: pick([500, 30_000, 30_000, 30_000]),
    peerTimeoutMs: pick([3_000, 60_000]),
    closeTimeoutMs: pick([0, 100, 5_000]),
  }
}

/** The promise of the session layer. */
export const deliveryScenario: Scenario = {
  // Only runs the clock: the nodes are those of `Processes`.
  peers: 1,
  // The checks run the commands, so no protocol takes them or has outputs.
  strict: { allow: [...Object.keys(ACTIONS).map((name) => `command ${name} never taken`), 'no output'] },
  untilMs: FAULTS_MS + RECOVERY_MS + LAST_MS,
  recoveryMs: RECOVERY_MS + LAST_MS,
  faults: false,
  conditions: { delay: { kind: 'fixed', ms: 1 } },
  protocol: () => undefined,
  commands: randomCommands,
  checks: (world, { seed, commands, healedMs }) => {
    const problems = new Subject<string>()
    world.check('delivery', () => problems)
    const { groups, delayMs, limits, isSubscribed, isKeyed } = settingOf(seed)
    const internals = world as unknown as SimWorld
    const processes = new Processes(internals, groups, limits, isKeyed, (problem) =>
      problems.next(problem),
    )
    const delay = { kind: 'uniform', fromMs: 0, toMs: delayMs } as const
    processes.conditions.setInitial({ ...IDEAL_CONDITIONS, delay })
    for (const [pid = 0] of groups) processes.start(pid)
    if (isSubscribed) for (const pid of groups.flat()) processes.subscribe(pid)
    for (const { atMs, name, args } of commands) {
      const [pid, other, ...numbers] = args as readonly [Pid, Pid, ...Numbers]
      world.at(atMs, () => ACTIONS[name]?.(processes, pid, other, numbers))
    }
    if (healedMs === undefined) return
    world.at(healedMs, () => processes.heal())
    world.at(healedMs + 1, () => processes.reunite())
    world.at(healedMs + RECOVERY_MS - 1, () => processes.checkQuiet())
    world.at(healedMs + RECOVERY_MS, () => processes.sendLast())
    world.at(healedMs + RECOVERY_MS + LAST_MS - 1, () => processes.checkQuiet())
  },
}
