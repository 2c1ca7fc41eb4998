/**
 * Generates simpler variants of a plan: fewer events or nodes, simpler faults, shorter or rounded
 * times.
 */
import type { PlanCommand, Plan } from '../shared/plan.ts'
import {
  type Delay,
  type Fault,
  type TimedFault,
  crashLosing,
} from '../../simulation/faults/fault.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { toMicros } from '../../simulation/time/micros.ts'
import type { Violation } from '../../simulation/world.ts'

/** A fault or a command of a plan. */
export type PlanEvent = { readonly fault: TimedFault } | { readonly command: PlanCommand }

/**
 * Removes the events after a violation. If the faults healed before the violation, the plan keeps
 * its end, because liveness checks need that time.
 * @param keepsRecovery heals just after the violation, so that a fixed program can finish its work
 */
export function truncateAtViolation(plan: Plan, { atMs }: Violation, keepsRecovery = false): Plan {
  const { healedMs, ...rest } = withAllUp(plan)
  const healed = healedMs !== undefined && healedMs <= atMs
  const nextMs = Math.min(Math.floor(atMs) + 1, healedMs ?? Infinity)
  const end =
    keepsRecovery && healedMs !== undefined
      ? { healedMs: nextMs, untilMs: plan.untilMs - healedMs + nextMs }
      : { untilMs: Math.min(plan.untilMs, Math.ceil(atMs)) }
  const isBeforeViolation = (event: { readonly atMs: number }): boolean => event.atMs <= atMs
  return {
    ...(healed ? plan : { ...rest, ...end }),
    faults: plan.faults.filter(isBeforeViolation).toSorted(byTime),
    commands: plan.commands.filter(isBeforeViolation).toSorted(byTime),
  }
}

function withAllUp(plan: Plan): Plan {
  const { down: _down, isCutOff: _isCutOff, ...rest } = plan
  return rest
}

function byTime(a: { readonly atMs: number }, b: { readonly atMs: number }): number {
  return a.atMs - b.atMs
}

/** Returns the faults and commands of a plan. */
export function planEventsOf({ faults, commands }: Plan): readonly PlanEvent[] {
  return [...faults.map((fault) => ({ fault })), ...commands.map((command) => ({ command }))]
}

const actionOf = ({ fault }: TimedFault): string => {
  if ('action' in fault) return `${fault.type} ${fault.action}`
  // Group crashes with restarts, because they only make sense together.
  return ['crash', 'power-off', 'restart'].includes(fault.type) ? 'crash' : fault.type
}

/** Functions that assign a fault to a category, from coarse to fine. */
export const FAULT_CATEGORIES: readonly ((timed: TimedFault) => string)[] = [
  actionOf,
  (timed) => `${actionOf(timed)} ${'name' in timed.fault ? timed.fault.name : ''}`,
]

/** Returns the time of an event, in milliseconds from the start. */
export function timeOf(event: PlanEvent): number {
  return 'fault' in event ? event.fault.atMs : event.command.atMs
}

/** Returns the plan with these events only. */
export function withPlanEvents(plan: Plan, events: readonly PlanEvent[]): Plan {
  return {
    ...plan,
    faults: events.flatMap((event) => ('fault' in event ? [event.fault] : [])),
    commands: events.flatMap((event) => ('command' in event ? [event.command] : [])),
  }
}

/** Yields each plan with one node removed; the nodes after it are renumbered. */
export function* fewerPeers(plan: Plan): Iterable<Plan> {
  for (let removed = plan.peers; removed >= 1; removed--) {
    const renumber = (pid: Pid): Pid | undefined =>
      pid === removed ? undefined : pid > removed ? pid - 1 : pid
    yield {
      ...plan,
      peers: plan.peers - 1,
      ...(plan.down && { down: plan.down.flatMap((pid) => renumber(pid) ?? []) }),
      ...(plan.drift && { drift: plan.drift.toSpliced(removed - 1, 1) }),
      faults: plan.faults.flatMap(({ atMs, fault }) => {
        const renumbered = renumberFault(fault, renumber)
        return renumbered === undefined ? [] : [{ atMs, fault: renumbered }]
      }),
      commands: plan.commands.flatMap((command) => {
        const pid = renumber(command.pid)
        return pid === undefined ? [] : [{ ...command, pid }]
      }),
    }
  }
}

function renumberFault(fault: Fault, renumber: (pid: Pid) => Pid | undefined): Fault | undefined {
  switch (fault.type) {
    case 'heal':
    case 'role':
      return fault
    case 'isolate':
      return { ...fault, pids: fault.pids.flatMap((pid) => renumber(pid) ?? []) }
    case 'partition': {
      const groups = fault.groups.map((group) =>
        group.map(renumber).filter((pid) => pid !== undefined),
      )
      return groups.every((group) => group.length > 0) ? { ...fault, groups } : undefined
    }
    case 'envelope':
    case 'shape': {
      const { from, to } = fault.path ?? {}
      const path = {
        ...(from === undefined ? {} : { from: renumber(from) }),
        ...(to === undefined ? {} : { to: renumber(to) }),
      }
      if (Object.values(path).includes(undefined)) return undefined
      if (fault.type === 'shape' || fault.pid === undefined) return { ...fault, path }
      const pid = renumber(fault.pid)
      return pid === undefined ? undefined : { ...fault, path, pid }
    }
    case 'call': {
      if (fault.pid === undefined) return fault
      const pid = renumber(fault.pid)
      return pid === undefined ? undefined : { ...fault, pid }
    }
    case 'cut':
    case 'restore':
    case 'reset': {
      const from = renumber(fault.from)
      const to = renumber(fault.to)
      return from === undefined || to === undefined ? undefined : { ...fault, from, to }
    }
    case 'crash': {
      const pid = renumber(fault.pid)
      const losing = (fault.losing ?? []).flatMap((to) => renumber(to) ?? [])
      return pid === undefined ? undefined : crashLosing(pid, losing)
    }
    default: {
      const pid = renumber(fault.pid)
      return pid === undefined ? undefined : { ...fault, pid }
    }
  }
}

/** Yields plans with shorter gaps between events, starting with the gap before the first. */
export function* compressTime(plan: Plan): Iterable<Plan> {
  const times = timesOf(plan)
  for (const fraction of [1, 0.5, 0.25, 0.1]) {
    for (const [index, atMs] of times.entries()) {
      const gapMs = atMs - (times[index - 1] ?? 0)
      const savedMs = Math.floor(gapMs * fraction)
      if (savedMs >= 1)
        yield mapTimes(plan, (timeMs) => (timeMs >= atMs ? timeMs - savedMs : timeMs))
    }
  }
}

/**
 * Yields plans in which an event, and all later ones, come whole timer periods earlier. The event
 * keeps its distance from the preceding timer, because the failure may depend on that.
 * @param trace the trace of the plan's run
 */
export function* earlierRounds(plan: Plan, trace: readonly TraceEvent[]): Iterable<Plan> {
  const timers = new Map<Pid, number[]>()
  for (const event of trace) {
    if (event.type !== 'timer') continue
    const ofProcess = timers.get(event.pid)
    if (ofProcess === undefined) timers.set(event.pid, [event.atMs])
    else ofProcess.push(event.atMs)
  }
  const times = timesOf(plan)
  for (const [index, atMs] of times.entries()) {
    const afterMs = times[index - 1] ?? 0
    const savings = new Set<number>()
    for (const ofProcess of timers.values()) {
      const rounds = ofProcess.filter((firedMs) => firedMs > afterMs && firedMs <= atMs)
      const lastMs = rounds.at(-1) ?? 0
      const middle = Math.floor(rounds.length / 2)
      for (const firedMs of [...rounds.slice(0, FIRST_ROUNDS), ...rounds.slice(middle, middle + 1)])
        savings.add(Math.round(lastMs - firedMs))
    }
    for (const savedMs of [...savings].toSorted((a, b) => b - a)) {
      if (savedMs >= 1)
        yield mapTimes(plan, (timeMs) => (timeMs >= atMs ? timeMs - savedMs : timeMs))
    }
  }
}

/**
 * Number of a process's first timer firings after the previous event that `earlierRounds` tries as
 * the one preceding an event.
 */
const FIRST_ROUNDS = 3

/** Returns whether a plan has faults on envelopes. */
export function hasEnvelopeFaults({ faults }: Plan): boolean {
  return faults.some(({ fault }) => fault.type === 'envelope' || fault.type === 'isolate')
}

/** Yields plans in which one envelope or call fault has a simpler delay, or is armed at time 0. */
export function* plainerEnvelopeFaults(plan: Plan): Iterable<Plan> {
  for (const [index, { atMs, fault }] of plan.faults.entries()) {
    if (fault.type !== 'envelope' && fault.type !== 'call') continue
    const replaced = (timed: TimedFault): Plan => ({
      ...plan,
      faults: plan.faults.with(index, timed),
    })
    if (atMs > 0) yield replaced({ atMs: 0, fault })
    if (fault.delay?.kind !== 'fixed') continue
    const { ms } = fault.delay
    const shorter = new Set([...ROUND_DELAYS_MS, Math.floor(ms / 10) * 10, Math.floor(ms)])
    for (const other of [...shorter].filter((one) => one > 0 && one < ms).concat(Math.ceil(ms))) {
      if (other !== ms)
        yield replaced({ atMs, fault: { ...fault, delay: { kind: 'fixed', ms: other } } })
    }
  }
}

const ROUND_DELAYS_MS = [1, 5, 20, 100, 500]

/** Yields plans in which one time is rounded. */
export function* roundTimes(plan: Plan): Iterable<Plan> {
  for (const unitMs of [1_000, 100, 10]) {
    for (const atMs of timesOf(plan)) {
      const roundedMs = Math.round(atMs / unitMs) * unitMs
      if (roundedMs !== atMs)
        yield mapTimes(plan, (timeMs) => (timeMs === atMs ? roundedMs : timeMs))
    }
  }
}

/** Yields plans with one simplification each, such as a simpler delay or fault, or no healing. */
export function* simplifyFaults(plan: Plan): Iterable<Plan> {
  const { healedMs, ...rest } = withAllUp(plan)
  if (healedMs !== undefined) yield rest
  if (plan.down) yield withAllUp(plan)
  if (plan.isCutOff) yield { ...withAllUp(plan), down: plan.down }
  const { delay, ...withoutDelay } = plan
  if (delay !== undefined) {
    yield withoutDelay
    if (delay.kind !== 'fixed') yield { ...plan, delay: fixedDelay(delay) }
  }
  const { drift, ...withoutDrift } = plan
  if (drift !== undefined) {
    yield withoutDrift
    for (const [index, rate] of drift.entries())
      if (rate !== 1) yield { ...plan, drift: drift.with(index, 1) }
  }
  for (const [index, timed] of plan.faults.entries()) {
    for (const fault of simplerVariants(timed.fault)) {
      yield { ...plan, faults: plan.faults.with(index, { ...timed, fault }) }
    }
  }
}

function* simplerVariants(fault: Fault): Iterable<Fault> {
  if (fault.type === 'crash' && fault.losing?.length) {
    yield { type: 'crash', pid: fault.pid }
    for (const at of fault.losing.keys())
      yield crashLosing(fault.pid, fault.losing.toSpliced(at, 1))
  }
  if (fault.type === 'resume' && fault.isInboxFirst) yield { type: 'resume', pid: fault.pid }
  if (fault.type === 'power-off') yield { type: 'crash', pid: fault.pid }
  if (fault.type === 'envelope' && fault.action === 'power-off') yield { ...fault, action: 'crash' }
  if (fault.type === 'disk' && fault.action === 'slow' && fault.delay.kind !== 'fixed')
    yield { ...fault, delay: fixedDelay(fault.delay) }
  if (fault.type !== 'shape') return
  const { delay, drop, duplicate, reorder } = fault.conditions
  if (drop !== undefined && drop > 0 && drop < 1) {
    yield { ...fault, conditions: { ...fault.conditions, drop: 1 } }
  }
  if (duplicate !== undefined && duplicate > 0 && duplicate < 1) {
    yield { ...fault, conditions: { ...fault.conditions, duplicate: 1 } }
  }
  if (reorder !== undefined && reorder > 0 && reorder < 1) {
    yield { ...fault, conditions: { ...fault.conditions, reorder: 1 } }
  }
  if (delay !== undefined && delay.kind !== 'fixed') {
    yield { ...fault, conditions: { ...fault.conditions, delay: fixedDelay(delay) } }
  }
}

function fixedDelay(delay: Exclude<Delay, { readonly kind: 'fixed' }>): Delay {
  return { kind: 'fixed', ms: delay.kind === 'uniform' ? delay.toMs : delay.meanMs }
}

/** Returns the distinct times of all events and `healedMs`, in ascending order. */
function timesOf({ faults, commands, healedMs }: Plan): readonly number[] {
  const times = [...faults, ...commands].map(({ atMs }) => atMs)
  return [...new Set(healedMs === undefined ? times : [...times, healedMs])].toSorted(
    (a, b) => a - b,
  )
}

/**
 * Transforms the times of a plan's events, and `healedMs`. The period after `healedMs` keeps its
 * length.
 */
function mapTimes(plan: Plan, mapTime: (atMs: number) => number): Plan {
  const { healedMs, ...rest } = plan
  const withMappedTime = <T extends TimedFault | PlanCommand>(event: T): T => ({
    ...event,
    atMs: toMicros(mapTime(event.atMs)),
  })
  const healed = healedMs === undefined ? {} : { healedMs: mapTime(healedMs) }
  const savedMs = healedMs === undefined ? 0 : healedMs - mapTime(healedMs)
  return {
    ...rest,
    ...healed,
    untilMs: plan.untilMs - savedMs,
    faults: plan.faults.map(withMappedTime),
    commands: plan.commands.map(withMappedTime),
  }
}
