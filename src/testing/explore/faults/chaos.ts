/** Generates random faults. */
import {
  type ChaosKind,
  type ChaosOptions,
  DEFAULT_EVERY_MS,
  DEFAULT_KINDS,
  checkChaosOptions,
} from './chaos-options.ts'
import { IDEAL_CONDITIONS } from '../../simulation/network/conditions.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import type {
  Conditions,
  Delay,
  DiskAction,
  Fault,
  TimedFault,
  Path,
} from '../../simulation/faults/fault.ts'
import { DamagedDisks } from './damaged-disks.ts'
import { defined } from '../../../common/base/defined.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { shuffled } from '../shared/random-choice.ts'

/** The default of the option `skew`. */
export const SKEW = 0.05
const QUICK_RESTART_MS = 30
const CRASHES: ReadonlySet<ChaosKind> = new Set(['crash', 'blackout', 'power-off'])

/**
 * Generates faults together with their recoveries: each partition heals, and each crashed process
 * restarts. Faults may overlap. A fault that would be impossible at that point, such as crashing a
 * dead process, is omitted. A `heal` ends all network faults at once.
 *
 * @param random the source of randomness. The same sequence of numbers gives the same faults
 * @returns the faults in chronological order; the last one ends by `untilMs`
 * @throws ClusterError `INVALID_ARGUMENT` if an option is unknown or out of range
 */
export function chaos(random: Random, options: ChaosOptions): readonly TimedFault[] {
  checkChaosOptions(options)
  const { untilMs } = options
  const { kinds: all, everyMs, durationMs } = swarmProfile(random, options)
  const kinds = all.filter((kind) => kind !== 'late-start')
  const faults = kinds.length < all.length ? lateStarts(random, options, durationMs) : []
  if (kinds.length === 0) return faults
  const startedMs = faults.at(-1)?.atMs ?? 0
  const randomMs = (meanMs: number): number => Math.ceil(-Math.log(1 - random()) * meanMs)
  // Make each gap at least half of the mean, so that faults do not all coincide.
  const randomGapMs = (): number => Math.ceil(everyMs / 2) + randomMs(everyMs / 2)
  for (let atMs = startedMs + randomGapMs(); atMs < untilMs; atMs += randomGapMs()) {
    const kind = randomItem(random, kinds)
    // Restart half of all crashed processes almost at once, as a supervisor would.
    const restartsAtOnce = CRASHES.has(kind) && random() < 0.5
    const endMs = Math.min(untilMs, atMs + randomMs(restartsAtOnce ? QUICK_RESTART_MS : durationMs))
    const [begin, end] = faultPair(kind, random, options)
    faults.push(...begin.map((fault) => ({ atMs, fault })))
    faults.push(...end.map((fault) => ({ atMs: endMs, fault })))
  }
  return possibleFaults(
    faults.toSorted((a, b) => a.atMs - b.atMs),
    options.peers,
  )
}

/**
 * Starts the nodes in a random order, within the first half of `untilMs`. The gaps are log-uniform.
 */
function lateStarts(random: Random, { peers, untilMs }: ChaosOptions, gapMs: number): TimedFault[] {
  const pids = Array.from({ length: peers }, (_, index) => index + 1)
  const maxMs = Math.min(gapMs, untilMs / 2 / peers)
  let atMs = 0
  return (maxMs < 1 ? [] : shuffled(random, pids).slice(1)).map((pid) => ({
    atMs: (atMs += Math.ceil(maxMs ** random())),
    fault: { type: 'restart', pid, isLate: true },
  }))
}

/** Removes faults that an overlapping fault makes impossible, such as crashing a dead process. */
function possibleFaults(faults: readonly TimedFault[], peers: number): readonly TimedFault[] {
  const dead = new Set<Pid>()
  const damagedDisks = new DamagedDisks(peers)
  return faults.filter(({ fault }) => {
    switch (fault.type) {
      case 'crash':
        return !dead.has(fault.pid) && dead.add(fault.pid)
      case 'restart':
        return fault.isLate === true || dead.delete(fault.pid)
      case 'pause':
      case 'skew':
        return !dead.has(fault.pid)
      case 'power-off':
        // Keep this fault even for a dead process, because a power failure also loses the page
        // cache.
        dead.add(fault.pid)
        return true
      case 'disk':
        return damagedDisks.allows(fault, !dead.has(fault.pid))
      default:
        return true
    }
  })
}

interface SwarmProfile {
  readonly kinds: readonly ChaosKind[]
  readonly everyMs: number
  readonly durationMs: number
}

function swarmProfile(
  random: Random,
  { swarm = true, everyMs = DEFAULT_EVERY_MS, durationMs = 1_000, ...options }: ChaosOptions,
): SwarmProfile {
  const kinds = [...new Set(options.kinds ?? DEFAULT_KINDS)]
  if (!swarm) return { kinds, everyMs, durationMs }
  const selected = kinds.filter(() => random() < 0.5)
  return {
    kinds: selected.length === 0 ? [randomItem(random, kinds)] : selected,
    everyMs: everyMs * 2 ** (2 * random() - 1),
    durationMs: durationMs * 2 ** (4 * random() - 3),
  }
}

/** The faults that start a disturbance, and those that end it. */
type FaultPair = readonly [begin: readonly Fault[], end: readonly Fault[]]

function faultPair(
  kind: Exclude<ChaosKind, 'late-start'>,
  random: Random,
  options: ChaosOptions,
): FaultPair {
  const pids = Array.from({ length: options.peers }, (_, index) => index + 1)
  const normal = { ...IDEAL_CONDITIONS, ...defined(options.conditions) }
  const fraction = (max: number): number => Math.ceil(random() * max * 100) / 100
  switch (kind) {
    case 'loss':
      return shapeFaults(random, pids, { drop: fraction(0.5) }, { drop: normal.drop })
    case 'duplication':
      return shapeFaults(
        random,
        pids,
        { duplicate: fraction(0.5) },
        { duplicate: normal.duplicate },
      )
    case 'reordering':
      return shapeFaults(random, pids, { reorder: fraction(0.5) }, { reorder: normal.reorder })
    case 'delay':
      return shapeFaults(
        random,
        pids,
        { delay: randomDelay(random, options) },
        { delay: normal.delay },
      )
    case 'partition':
      if (pids.length < 2) return [[], []]
      return [[{ type: 'partition', groups: randomSplit(random, pids) }], [{ type: 'heal' }]]
    case 'cut':
    case 'one-way': {
      const [from, to] = randomPair(random, pids)
      if (from === to) return [[], []]
      const path = { from, to, both: kind === 'cut' }
      return [[{ type: 'cut', ...path }], [{ type: 'restore', ...path }]]
    }
    case 'reset': {
      const [from, to] = randomPair(random, pids)
      return [from === to ? [] : [{ type: 'reset', from, to }], []]
    }
    case 'pause': {
      const pid = randomItem(random, pids)
      return [[{ type: 'pause', pid }], [{ type: 'resume', pid }]]
    }
    case 'crash':
      return crashFaults([randomItem(random, pids)])
    case 'blackout':
      return crashFaults(randomSplit(random, pids)[0] ?? [])
    case 'power-off':
      return powerFaults(random, pids)
    case 'disk-slow':
    case 'disk-stall':
    case 'disk-full':
    case 'disk-fail':
    case 'disk-flip':
    case 'disk-wipe':
    case 'disk-rewind':
      return diskFaults(kind, randomItem(random, pids), () => randomDelay(random, options))
    case 'disk-small': {
      const disk = { type: 'disk', pid: randomItem(random, pids) } as const
      const bytes = Math.round(2 ** (16 + 4 * random()))
      return [[{ ...disk, action: 'size', bytes }], [{ ...disk, action: 'room' }]]
    }
    case 'skew': {
      const pid = randomItem(random, pids)
      const rate = 1 + Math.round((2 * random() - 1) * (options.skew ?? SKEW) * 100) / 100
      const skew = { type: 'skew', pid, offsetMs: 0 } as const
      return [[{ ...skew, rate }], [{ ...skew, rate: 1 }]]
    }
  }
}

/** Generates a power failure of one node (50%), all nodes (25%) or a random subset (25%). */
function powerFaults(random: Random, all: readonly Pid[]): FaultPair {
  const choice = random()
  const some = (): readonly Pid[] => randomSplit(random, all)[0] ?? []
  const pids = choice < 0.5 ? [randomItem(random, all)] : choice < 0.75 ? all : some()
  return [
    pids.map((pid) => ({ type: 'power-off', pid })),
    pids.map((pid) => ({ type: 'restart', pid })),
  ]
}

function diskFaults(
  kind: Exclude<Extract<ChaosKind, `disk-${string}`>, 'disk-small'>,
  pid: Pid,
  delay: () => Delay,
): FaultPair {
  const disk = (action: DiskAction): Fault => ({ type: 'disk', pid, action })
  const [crash, restart] = [{ type: 'crash', pid } as const, { type: 'restart', pid } as const]
  switch (kind) {
    case 'disk-slow':
      return [[{ type: 'disk', pid, action: 'slow', delay: delay() }], [disk('run')]]
    case 'disk-stall':
      return [[disk('stall')], [disk('run')]]
    case 'disk-full':
      return [[disk('full')], [disk('room')]]
    case 'disk-fail':
      return [[disk('fail')], [crash, restart]]
    case 'disk-flip':
      return [[disk('flip')], []]
    case 'disk-wipe':
      return [[crash, disk('wipe')], [restart]]
    case 'disk-rewind':
      return [[crash, disk('rewind')], [restart]]
  }
}

function crashFaults(pids: readonly Pid[]): FaultPair {
  return [
    pids.map((pid) => ({ type: 'crash', pid })),
    pids.map((pid) => ({ type: 'restart', pid })),
  ]
}

function shapeFaults(
  random: Random,
  pids: readonly Pid[],
  degraded: Partial<Conditions>,
  normal: Partial<Conditions>,
): FaultPair {
  const [from, to] = randomPair(random, pids)
  const path: Path = random() < 0.5 ? {} : { from, to }
  return [
    [{ type: 'shape', path, conditions: degraded }],
    [{ type: 'shape', path, conditions: normal }],
  ]
}

function randomDelay(random: Random, { delayMs = 100 }: ChaosOptions): Delay {
  const maxMs = Math.ceil(random() * delayMs)
  if (random() < 0.5) return { kind: 'uniform', fromMs: 1, toMs: maxMs + 1 }
  return { kind: 'exponential', meanMs: Math.max(1, Math.ceil(maxMs / 4)) }
}

/** Splits the pids into two random groups; with two pids or more, neither is empty. */
export function randomSplit(random: Random, pids: readonly Pid[]): readonly (readonly Pid[])[] {
  const order = shuffled(random, pids)
  const size = 1 + Math.floor(random() * (pids.length - 1))
  return [order.slice(0, size), order.slice(size)].map((group) => group.toSorted((a, b) => a - b))
}

function randomPair(random: Random, pids: readonly Pid[]): [Pid, Pid] {
  const from = randomItem(random, pids)
  const others = pids.filter((pid) => pid !== from)
  return [from, others.length === 0 ? from : randomItem(random, others)]
}

function randomItem<T>(random: Random, items: readonly T[]): T {
  return items[Math.floor(random() * items.length)] as T
}
