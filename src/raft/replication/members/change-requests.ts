/** Tracks the membership changes that this node has requested, until they are done or refused. */
import type {
  ChangeAnswer,
  ChangeOutcome,
  MembershipChange,
} from '../../consensus/raft/raft-message.ts'
import { ClusterError, type ErrorCode } from '../../../common/model/cluster-error.ts'
import { Observable, type SchedulerLike, Subscription, timer } from 'rxjs'
import type { GroupMembers } from '../replica.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** Called with the new voters once the change is done, or with an error. */
type ChangeDone = (outcome: readonly Pid[] | ClusterError) => void

interface PendingChange {
  readonly change: MembershipChange
  readonly done: ChangeDone
  readonly repetition: Subscription
}

type Refusal = Exclude<ChangeOutcome, 'done'>

const REASONS: Readonly<Record<Refusal, readonly [ErrorCode, string]>> = {
  'in-progress': [
    'CHANGE_IN_PROGRESS',
    'another membership change is in progress: try again when it is done',
  ],
  'no-voters': ['CHANGE_FAILED', 'none of the remaining members would have a copy of the log'],
  'not-caught-up': [
    'CHANGE_FAILED',
    'a new replica is not responding or cannot catch up with the log, so it was not added. ' +
      'Start it, and check that its status shows a leader',
  ],
}

/** Retries change requests until they are answered, because a leader may lose them. */
export class ChangeRequests {
  readonly #ask: (id: number, change: MembershipChange) => void
  readonly #scheduler: SchedulerLike
  readonly #everyMs: number
  readonly #pending = new Map<number, PendingChange>()
  #lastId: number

  /** @param firstId a random number, because answers to a previous process may still arrive */
  constructor(
    ask: (id: number, change: MembershipChange) => void,
    scheduler: SchedulerLike,
    everyMs: number,
    firstId: number,
  ) {
    this.#ask = ask
    this.#scheduler = scheduler
    this.#everyMs = everyMs
    this.#lastId = firstId
  }

  /**
   * Requests a change for as long as there is a subscriber. Unsubscribing does not stop a change
   * that has begun.
   */
  request(change: MembershipChange): Observable<GroupMembers> {
    return new Observable((subscriber) =>
      this.#start(change, (outcome) => {
        if (outcome instanceof ClusterError) return subscriber.error(outcome)
        subscriber.next({ voters: outcome })
        subscriber.complete()
      }),
    )
  }

  #start(change: MembershipChange, done: ChangeDone): () => void {
    const id = ++this.#lastId
    const repetition = new Subscription()
    this.#pending.set(id, { change, done, repetition })
    const ask = (): void => {
      if (!this.#pending.has(id)) return
      this.#ask(id, change)
      repetition.add(timer(this.#everyMs, this.#scheduler).subscribe(ask))
    }
    ask()
    return () => this.#remove(id)
  }

  onAnswer({ id, outcome, voters, foreign }: Omit<ChangeAnswer, 'type'>): void {
    const pending = this.#pending.get(id)
    if (pending === undefined) return
    this.#remove(id)
    if (outcome === 'done') {
      pending.done(voters)
      return
    }
    const [code, message] = REASONS[outcome]
    pending.done(new ClusterError(code, foreign ? foreignReason(foreign) : message))
  }

  /**
   * Ends all requests, because this replica was removed and will get no answers. A request to
   * remove members succeeds if `voters` already reflects all its removals and additions.
   */
  onRemoved(voters: readonly Pid[], error: ClusterError): void {
    for (const [id, { change }] of this.#pending) {
      const { add, remove } = change
      const isDone =
        remove.length > 0 &&
        remove.every((pid) => !voters.includes(pid)) &&
        add.every(({ pid }) => voters.includes(pid))
      if (isDone) this.onAnswer({ id, outcome: 'done', voters })
    }
    this.close(error)
  }

  close(error: ClusterError): void {
    for (const [id, { done }] of this.#pending) {
      this.#remove(id)
      done(error)
    }
  }

  #remove(id: number): void {
    this.#pending.get(id)?.repetition.unsubscribe()
    this.#pending.delete(id)
  }
}

function foreignReason(pids: readonly Pid[]): string {
  const [who, which] =
    pids.length === 1
      ? [`replica ${pids[0]} has`, 'that replica']
      : [`replicas ${pids.join(', ')} each have`, 'each replica']
  return (
    `${who} a folder from a different group with the same name, so the membership was not ` +
    `changed: stop ${which}, move its folder aside, and restart it with an empty folder`
  )
}
