/**
 * The schedule of a run: the order of its commands, faults, sends and arrivals. A plan leaves most
 * of that order to random timers, so removing one fault changes the rest of the run. Removing steps
 * from a schedule keeps the rest in order (Scott et al., 2016).
 */
import type { Pid } from '../../../common/model/pid.ts'
import { isRecord } from '../../../node/config/strict-object.ts'
import type { SentEvent } from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import { parseFault } from '../../simulation/faults/fault-syntax.ts'
import type { Fault, TimedFault } from '../../simulation/faults/fault.ts'
import { toMicros } from '../../simulation/time/micros.ts'
import type { AnnotatedEvent } from '../run/causal-history.ts'
import type { Plan, PlanCommand } from '../shared/plan.ts'

/** Identifies the same send across runs, although numbers and lists in its message may differ. */
interface Fingerprint {
  readonly route: string
  readonly words: string
}

type Action =
  | { readonly type: 'command'; readonly command: PlanCommand }
  | { readonly type: 'fault'; readonly fault: Fault }
  | ({ readonly type: 'send'; readonly isByTimer: boolean } & Fingerprint)
  | { readonly type: 'arrival'; readonly send: Step }

/** A step of a schedule. `pid` is undefined for a fault of the network. */
export type Step = Action & { readonly atMs: number; readonly pid: Pid | undefined }

/**
 * Extracts the schedule of a run. Timer and envelope faults are omitted, because the sends and
 * arrivals imply them.
 */
export function scheduleOf(plan: Plan, events: readonly AnnotatedEvent[]): readonly Step[] {
  const steps = plan.commands.map((command): Step => {
    const { atMs, pid } = command
    return { type: 'command', command, atMs, pid }
  })
  const sends = new Map<string, Step>()
  /**
   * The nodes that have received nothing since their last timer. Their sends are attributed to that
   * timer.
   */
  const timed = new Set<Pid>()
  for (const { event, messageKey = '' } of events) {
    const { atMs } = event
    if (event.type === 'fault' && event.envelope === undefined) {
      for (const fault of parseFault(event.fault)) {
        if (fault.type === 'timeout' || fault.type === 'envelope') continue
        if (!isOfPlan(plan, { atMs, fault })) continue
        steps.push({ type: 'fault', fault, atMs, pid: 'pid' in fault ? fault.pid : undefined })
      }
    } else if (event.type === 'timer') timed.add(event.pid)
    else if (event.type === 'sent' && event.to !== event.pid) {
      const isByTimer = timed.has(event.pid)
      const send: Step = { type: 'send', ...fingerprintOf(event), isByTimer, atMs, pid: event.pid }
      sends.set(messageKey, send)
      steps.push(send)
    } else if (event.type === 'received') {
      const send = sends.get(messageKey)
      if (send !== undefined) steps.push({ type: 'arrival', send, atMs, pid: event.pid })
      timed.delete(event.pid)
    }
  }
  return steps.toSorted((a, b) => a.atMs - b.atMs)
}

/**
 * Returns whether a fault comes from the plan and not from `checks`. Faults of `checks` must keep
 * their time, and may be of a kind that the scenario forbids.
 */
function isOfPlan({ faults, healedMs }: Plan, { atMs, fault }: TimedFault): boolean {
  const isAt = (ms: number = NaN): boolean => toMicros(ms) === toMicros(atMs)
  return isAt(healedMs) || faults.some((one) => one.fault.type === fault.type && isAt(one.atMs))
}

/** Returns the name and the path of an envelope, and the strings among its fields. */
export function fingerprintOf(sent: SentEvent): Fingerprint {
  const fields = isRecord(sent.msg) ? Object.values(sent.msg) : [sent.msg]
  const words = fields.filter((value) => typeof value === 'string').join()
  return { route: `${messageName(sent)} ${sent.pid}>${sent.to}`, words }
}

/**
 * Returns whether a step starts a causal chain: a command, a fault, or a send triggered by a timer.
 */
export function isCause(step: Step): boolean {
  return step.type === 'send' ? step.isByTimer : step.type !== 'arrival'
}
