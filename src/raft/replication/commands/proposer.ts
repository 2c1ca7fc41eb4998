/** Proposes the commands of a process, and emits their results to their subscribers. */
import { type BlockBudget, COMMAND_BYTES_MAX } from '../members/message-budget.ts'
import { detached } from '../state/applier.ts'
import {
  Observable,
  type SchedulerLike,
  Subject,
  type Subscriber,
  type Subscription,
  asapScheduler,
} from 'rxjs'
import type { Applied } from '../state/state-machine.ts'
import { COMMAND_OFFSET } from '../../consensus/log/command.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Codec } from '../../../common/ports/codec.ts'
import { type PendingCommand, type PendingOutcome, Proposals, type Propose } from './proposals.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { synchronousAdvice } from '../state/machine-form.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import type { CommandKeys } from './key-sequencer.ts'

const PENDING_MAX = 10_000
/** Maximum total size of the unanswered commands, whatever their number. */
const PENDING_BYTES_MAX = 64 * 1024 * 1024
/** The exclusive upper bound of the session nonces that proposers draw. */
export const NONCES = 2 ** 48

type Caller = 'user' | 'library' | 'upkeep'

export interface ProposerSetup {
  readonly group: string
  /** Maximum number of unanswered commands. Default: 10,000. */
  readonly maxPending?: number | undefined
  /**
   * The interval between calls of `Proposals.checkProgress`, which resends stuck commands. Default:
   * no resends on a timer.
   */
  readonly retryMs?: number
  /** Returns whether a command that has waited this long may be merely slow instead of lost. */
  readonly mayBeSlow?: (waitedMs: number) => boolean
  /**
   * Returns the size limits of commands and blocks. Default: those for the default message limits.
   */
  readonly budget?: () => BlockBudget
  /** Returns the error with which new commands are currently refused, if any. */
  readonly refusal?: () => ClusterError | undefined
  readonly scheduler: SchedulerLike
  readonly random: Random
  readonly propose: Propose
}

/** Proposes commands, each of which takes effect at most once. */
export class Proposer<Command, Result> {
  /** The pending commands. The owner reports leader changes and results to this object. */
  readonly proposals: Proposals
  readonly #setup: ProposerSetup
  readonly #codec: Codec = messagePack()
  /** Emits each command that has been settled or cancelled. */
  readonly #ended = new Subject<PendingCommand>()
  #flush: Subscription | undefined
  #progressTimer: Subscription | undefined
  /** Why the proposer has closed. */
  #end: ClusterError | undefined

  constructor(setup: ProposerSetup) {
    this.#setup = setup
    this.proposals = new Proposals(
      setup.propose,
      () => Math.floor(setup.random() * NONCES),
      setup.budget,
      () => setup.scheduler.now(),
    )
  }

  /** Maximum size of an encoded command, without its header. */
  get commandBytesMax(): number {
    return (this.#setup.budget?.().commandBytes ?? COMMAND_BYTES_MAX) - COMMAND_OFFSET
  }

  /** See `Replica.propose`. */
  propose(command: Command): Observable<Applied<Command, Result>> {
    return this.#propose(command, 'user')
  }

  /**
   * Proposes a command for the store. Unlike `propose`, it does not copy the result, so the caller
   * must neither modify it nor pass it on. `keys` are the keys that it writes: see `KeySequencer`.
   */
  submit(command: Command, keys?: CommandKeys): Observable<{ readonly result: Result }> {
    return this.#propose(command, 'library', keys)
  }

  /**
   * Proposes a housekeeping command of the library, such as a lease renewal. It never fails with
   * `OVERLOADED`, and bypasses the send window.
   */
  upkeep(command: Command, keys?: CommandKeys): Observable<Applied<Command, Result>> {
    return this.#propose(command, 'upkeep', keys)
  }

  #propose(
    command: Command,
    caller: Caller,
    keys?: CommandKeys,
  ): Observable<Applied<Command, Result>> {
    let proposed: ProposedCommand<Command, Result> | undefined
    return new Observable((subscriber) => {
      try {
        proposed ??= this.#begin(command, caller, keys)
      } catch (error) {
        subscriber.error(error)
        return undefined
      }
      const current = proposed
      return current.subscribe(subscriber, () => {
        // Cancel the command if it is still queued. The next subscription then proposes it afresh.
        if (!this.proposals.cancel(current)) return
        proposed = undefined
        this.#ended.next(current)
      })
    })
  }

  /** Completes once all application commands that are pending at subscription time have ended. */
  untilAnswered(): Observable<never> {
    return new Observable((subscriber) => {
      const left = new Set(this.proposals.pending)
      if (left.size === 0) subscriber.complete()
      return this.#ended.subscribe((command) => {
        if (left.delete(command) && left.size === 0) subscriber.complete()
      })
    })
  }

  /** Ends all commands. */
  close(cause: ClusterError): void {
    this.#end ??= cause
    this.#flush?.unsubscribe()
    this.#progressTimer?.unsubscribe()
    this.proposals.close(cause)
  }

  #begin(command: Command, caller: Caller, keys: CommandKeys): ProposedCommand<Command, Result> {
    const refusal = this.#end ?? this.#setup.refusal?.()
    if (refusal !== undefined) throw refusal
    const { group, maxPending = PENDING_MAX } = this.#setup
    const { size, bytes } = this.proposals
    if (caller !== 'upkeep' && (size >= maxPending || bytes >= PENDING_BYTES_MAX)) {
      const advice = 'propose fewer at a time, for example by limiting the concurrency of mergeMap'
      throw new ClusterError(
        'OVERLOADED',
        `too many commands (${size}) are waiting for a result: ${advice}`,
      )
    }
    const { memory, start, end } = this.#encode(command)
    const proposed = new ProposedCommand<Command, Result>(
      memory.subarray(start, end),
      caller,
      group,
      this.#onSettled,
    )
    proposed.keys = keys
    this.proposals.add(proposed)
    this.#scheduleFlush()
    return proposed
  }

  #encode(command: Command): ReturnType<Codec['encode']> {
    let encoded: ReturnType<Codec['encode']>
    try {
      encoded = this.#codec.encode(command, COMMAND_OFFSET)
    } catch (error) {
      const reason = messageOf(error)
      throw invalidArgument('propose', [reason.replace(/^msg/, 'command')])
    }
    const bytes = encoded.end - encoded.start
    const max = this.commandBytesMax + COMMAND_OFFSET
    if (bytes <= max) return encoded
    const advice = max < COMMAND_BYTES_MAX ? ': raise maxMessageBytes' : ''
    throw invalidArgument('propose', [
      `command: expected up to ${max} bytes, got ${bytes}${advice}`,
    ])
  }

  /**
   * Sends more commands after a result, which has made room in the window and released its keys.
   */
  readonly #onSettled = (command: PendingCommand): void => {
    if (this.proposals.hasQueued && this.#end === undefined) this.#scheduleFlush()
    if (this.#ended.observed) this.#ended.next(command)
  }

  /**
   * Schedules a flush in a microtask, so that the commands of one task are sent to the leader
   * together.
   */
  #scheduleFlush(): void {
    this.#flush ??= asapScheduler.schedule(() => {
      this.#flush = undefined
      this.proposals.flush()
    })
    this.#watchProgress()
  }

  #watchProgress(): void {
    const { scheduler, retryMs, mayBeSlow } = this.#setup
    if (retryMs === undefined) return
    this.#progressTimer ??= scheduler.schedule(() => {
      this.#progressTimer = undefined
      if (this.proposals.isIdle || this.#end !== undefined) return
      this.proposals.checkProgress((checks) => mayBeSlow?.(checks * retryMs) === true)
      this.#watchProgress()
    }, retryMs)
  }
}

/** A proposed command with its subscribers. It keeps its outcome for late subscribers. */
class ProposedCommand<Command, Result> implements PendingCommand {
  readonly payload: Uint8Array
  readonly isUpkeep: boolean
  keys: CommandKeys
  readonly #onSettled: (command: PendingCommand) => void
  readonly #group: string
  readonly #isCopied: boolean
  #subscribers: Subscriber<Applied<Command, Result>>[] = EMPTY_LIST
  #outcome: PendingOutcome | undefined

  constructor(
    payload: Uint8Array,
    caller: Caller,
    group: string,
    onSettled: (command: PendingCommand) => void,
  ) {
    this.isUpkeep = caller === 'upkeep'
    this.#isCopied = caller === 'user'
    this.#onSettled = onSettled
    this.payload = payload
    this.#group = group
  }

  /**
   * Adds a subscriber, and returns its teardown.
   * @param onAbandoned called when the last subscriber leaves before the result arrives
   */
  subscribe(subscriber: Subscriber<Applied<Command, Result>>, onAbandoned: () => void): () => void {
    if (this.#outcome === undefined) this.#subscribers = append(this.#subscribers, subscriber)
    else this.#emit(subscriber, this.#outcome)
    return () => {
      if (this.#outcome !== undefined) return
      this.#subscribers = this.#subscribers.filter((other) => other !== subscriber)
      if (this.#subscribers.length === 0) onAbandoned()
    }
  }

  settle(shared: PendingOutcome): void {
    const outcome =
      this.#isCopied && shared.type === 'applied'
        ? { type: shared.type, applied: detached(shared.applied), isPromise: shared.isPromise }
        : shared
    this.#outcome = outcome
    const subscribers = this.#subscribers
    this.#subscribers = EMPTY_LIST
    for (const subscriber of subscribers) this.#emit(subscriber, outcome)
    this.#onSettled(this)
  }

  #emit(subscriber: Subscriber<Applied<Command, Result>>, outcome: PendingOutcome): void {
    if (outcome.type === 'applied' && !outcome.isPromise) {
      subscriber.next(outcome.applied as Applied<Command, Result>)
      subscriber.complete()
    } else subscriber.error(this.#errorOf(outcome))
  }

  #errorOf(outcome: PendingOutcome): unknown {
    if (outcome.type === 'applied') {
      const problem = `the command was applied, but apply of "${this.#group}" returned a promise, which is never awaited`
      return new ClusterError('COMMAND_FAILED', `${problem}: ${synchronousAdvice('apply')}`)
    }
    if (outcome.type === 'refused') return outcome.error
    if (outcome.type === 'threw') {
      const { error } = outcome
      const message = `the state machine of "${this.#group}" threw: ${messageOf(error)}`
      return new ClusterError('COMMAND_FAILED', message, { cause: error })
    }
    const { wasSent, cause } = outcome
    return wasSent
      ? new ClusterError(
          'PROPOSAL_UNKNOWN',
          `${cause.message}: the command had already been sent, and may still take effect`,
          { cause },
        )
      : new ClusterError('CLOSED', `${cause.message}: the command was not sent`, { cause })
  }
}
