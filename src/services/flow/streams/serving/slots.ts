/** The slots of a provider with a `concurrency`, and the queue of the callers that wait for one. */
import type { SchedulerLike, Unsubscribable } from 'rxjs'
import type { Association } from '../../association/association.ts'
import { MESSAGE } from '../../association/packet.ts'

/** A caller that has not used its permit after this long is blocked or gone. */
const SLOT_OFFER_MS_MAX = 1_000

/** The calls that a provider is running. `handle` shares them with requests from its inbox. */
export interface CallSlots {
  readonly concurrency: number
  /** Includes cancelled calls, until their handlers have settled. */
  running: number
  /** How many of those have lost their caller. */
  abandoned?: number
  /** How long such a call keeps its slot. Undefined: until it settles, with a warning. */
  readonly abandonAfterMs?: number | undefined
  /** The requests of the inbox, and how many of those go on after a reply. */
  readonly ofInbox?: ReadonlyMap<unknown, { readonly order: number }>
  replied?: number
  readonly onRefused?: () => void
  /** Both are set while a provider serves with these slots. */
  permitQueue?: PermitQueue | undefined
  onFreed?: (() => void) | undefined
}

/** @param caller undefined for a request of the inbox @returns false if no slot is free for it */
export function takeSlot(slots: CallSlots, caller?: Association): boolean {
  const isFree = slots.permitQueue?.admits(caller) ?? slots.running < slots.concurrency
  if (isFree) slots.running++
  else slots.onRefused?.()
  return isFree
}

/** Frees a slot, and offers it to the next waiting caller. */
export function freeSlot(slots: CallSlots): void {
  slots.running--
  slots.permitQueue?.grant()
  slots.onFreed?.()
}

/** What a user can do about handlers that keep their slots without a caller. */
export const ABANDONED_ADVICE =
  "stop a handler's work when its `signal` is aborted, or set the option abandonAfterMs"

/** What a user can do about sources that keep their slots after their reply. */
export const FOLLOWED_ADVICE = 'end them with take(1), or set the option endAtFirstReply to true'

/** Returns the end of a refusal's message, which names the handlers that no caller waits for. */
export function describeHolders({ abandoned = 0, replied = 0 }: CallSlots): string {
  const left =
    abandoned === 1
      ? '1 handler is still running for a caller that gave up'
      : `${abandoned} handlers are still running for callers that gave up`
  const followed = `sources that go on after their first reply hold slots (${replied})`
  return (
    (abandoned === 0 ? '' : `, and ${left}: ${ABANDONED_ADVICE}`) +
    (replied === 0 ? '' : `, and ${followed}: ${FOLLOWED_ADVICE}`)
  )
}

/**
 * Gives free slots to the waiting callers, round-robin. A permit is a slot that is reserved for one
 * caller, and travels as the message `turn`. The calls themselves wait at their callers, which can
 * still send them to any provider that has room sooner.
 */
export class PermitQueue {
  readonly #service: string
  readonly #slots: CallSlots
  readonly #scheduler: SchedulerLike
  /** How many permits each caller has asked for, in the order in which they are served. */
  readonly #waiting = new Map<Association, number>()
  readonly #granted = new Map<Association, { count: number; timer: Unsubscribable }>()
  #reserved = 0
  /**
   * Calls that cannot wait, such as keyed ones, would never find a free slot while callers are
   * queued. So one of them may take a reserved slot, but the next one may not.
   */
  #wasOvertaken = false
  /** The caller that has lost its slot in this way. It is served first. */
  #overtaken: Association | undefined

  constructor(service: string, slots: CallSlots, scheduler: SchedulerLike) {
    this.#service = service
    this.#slots = slots
    this.#scheduler = scheduler
  }

  has(caller: Association): boolean {
    return this.#waiting.has(caller) || this.#granted.has(caller)
  }

  /** For tests: the reserved slots and the permits that no live caller accounts for. */
  get unaccounted(): number {
    let count = this.#reserved
    for (const [caller, granted] of this.#granted) if (!caller.isEnded) count -= granted.count
    for (const [caller, permits] of this.#waiting) if (caller.isEnded) count += permits
    return count
  }

  admits(caller: Association | undefined): boolean {
    const free = this.#slots.concurrency - this.#slots.running
    if (caller !== undefined && this.#granted.has(caller)) {
      this.#reserve(caller, -1)
      if (free > 0) this.#wasOvertaken = false
      else this.#overtaken = caller
      return free > 0
    }
    if (free > this.#reserved) return true
    if (free <= 0 || this.#wasOvertaken) return false
    this.#wasOvertaken = true
    return true
  }

  wait(caller: Association, count: number): void {
    if (count > 0) this.#waiting.set(caller, (this.#waiting.get(caller) ?? 0) + count)
    this.grant()
  }

  pass(caller: Association, count: number): void {
    this.#reserve(caller, -count)
    this.grant()
  }

  /** Reserves the free slots for the callers in front. */
  grant(): void {
    const slots = this.#slots
    while (this.#waiting.size > 0 && slots.running + this.#reserved < slots.concurrency) {
      const caller = this.#next()
      const left = (this.#waiting.get(caller) as number) - 1
      this.#waiting.delete(caller)
      if (left > 0) this.#waiting.set(caller, left)
      this.#reserve(caller, 1)
      caller.send([MESSAGE.turn, this.#service, 1])
    }
  }

  /**
   * Removes a caller. It gets the permits that it has asked for, without slots, and may try again.
   */
  dismiss(caller: Association): void {
    const count = this.#waiting.get(caller)
    this.#waiting.delete(caller)
    if (this.#overtaken === caller) this.#overtaken = undefined
    if (count !== undefined) caller.send([MESSAGE.turn, this.#service, count])
    this.pass(caller, Infinity)
  }

  /** The provider takes no more calls. */
  close(): void {
    for (const [caller, count] of this.#waiting) caller.send([MESSAGE.turn, this.#service, count])
    this.#waiting.clear()
    for (const caller of this.#granted.keys()) this.#reserve(caller, -Infinity)
  }

  #next(): Association {
    const overtaken = this.#overtaken
    if (overtaken === undefined || !this.#waiting.has(overtaken)) {
      return this.#waiting.keys().next().value as Association
    }
    this.#overtaken = undefined
    return overtaken
  }

  #reserve(caller: Association, by: number): void {
    const former = this.#granted.get(caller)
    const count = Math.max(0, (former?.count ?? 0) + by)
    this.#reserved += count - (former?.count ?? 0)
    if (former !== undefined && by > 0) {
      former.count = count
      return
    }
    former?.timer.unsubscribe()
    if (count === 0) return void this.#granted.delete(caller)
    const timer = this.#scheduler.schedule(() => this.dismiss(caller), SLOT_OFFER_MS_MAX)
    this.#granted.set(caller, { count, timer })
  }
}
