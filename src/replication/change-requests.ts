/** The changes of the members that this node has asked for, until they are done or refused. */
import type { MemberChange } from './replica.ts'
import type { ChangeOutcome, MembershipChange } from '../consensus/raft/raft-message.ts'
import { type SchedulerLike, Subscription, timer } from 'rxjs'
import type { Peer, Peers } from '../model/peer.ts'
import { ClusterError, type ErrorCode } from '../model/cluster-error.ts'
import type { Membership } from '../consensus/raft/membership.ts'
import type { Pid } from '../model/pid.ts'
import { endpointError } from '../model/endpoint.ts'
import { replicasOf } from '../consensus/raft/membership.ts'

/** Gets the voters of the group once it has the change, or an error. */
export type ChangeDone = (outcome: readonly Pid[] | ClusterError) => void

interface PendingChange {
  readonly change: MembershipChange
  readonly done: ChangeDone
  readonly repetition: Subscription
}

type Refusal = Exclude<ChangeOutcome, 'done'>

const REASONS: Readonly<Record<Refusal, readonly [ErrorCode, string]>> = {
  'in-progress': ['CHANGE_IN_PROGRESS', 'another change is in progress: try again when it is done'],
  'no-voters': ['CHANGE_FAILED', 'no member would be left that has the log'],
  'not-caught-up': [
    'CHANGE_FAILED',
    'a new replica does not answer, or takes the log more slowly than it grows: it is no member. ' +
      'Start it, and see in its status that it has a leader',
  ],
}

/** Asks for changes again until they are answered: a leader may have lost them. */
export class ChangeRequests {
  readonly #ask: (id: number, change: MembershipChange) => void
  readonly #scheduler: SchedulerLike
  readonly #everyMs: number
  readonly #pending = new Map<number, PendingChange>()
  #lastId: number

  /** @param firstId a random number: refusals of a former process may still come */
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

  /** Asks for a change. @returns stops asking; a change that has begun goes on */
  start(change: MembershipChange, done: ChangeDone): () => void {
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

  onAnswer(id: number, outcome: ChangeOutcome, voters: readonly Pid[]): void {
    const pending = this.#pending.get(id)
    if (pending === undefined) return
    this.#remove(id)
    if (outcome === 'done') {
      pending.done(voters)
      return
    }
    const [code, message] = REASONS[outcome]
    pending.done(new ClusterError(code, message))
  }

  /** This replica was removed and will get no answer. The change that removed it is done. */
  onRemoved(voters: readonly Pid[], error: ClusterError): void {
    for (const [id, { change }] of this.#pending) {
      const { add, remove } = change
      const isDone =
        remove.length > 0 &&
        remove.every((pid) => !voters.includes(pid)) &&
        add.every(({ pid }) => voters.includes(pid))
      if (isDone) this.onAnswer(id, 'done', voters)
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

/**
 * Returns a change as the leader gets it.
 *
 * @param peers those of the node: no new replica may have the key of another one
 * @throws ClusterError `CHANGE_INVALID` with every problem
 */
export function checkChange(
  { add = [], remove = [], replace = [] }: MemberChange,
  membership: Membership,
  peers: Peers,
): MembershipChange {
  const members = replicasOf(membership)
  const issues: string[] = []
  const named = [...add.map(({ pid }) => pid), ...remove, ...replace]
  if (named.length === 0) issues.push('it names no member')
  for (const pid of new Set(named.filter((one, index) => named.indexOf(one) !== index))) {
    issues.push(`${pid} is there twice`)
  }
  for (const pid of [...remove, ...replace]) {
    if (!members.includes(pid)) issues.push(`${pid} is no member: ${members.join(', ')} are`)
  }
  const left = membership.voters.filter((pid) => !remove.includes(pid) && !replace.includes(pid))
  if (left.length === 0) issues.push('no member would be left that has the log')
  const others = new Map([...peers, ...membership.addresses])
  for (const peer of add) issues.push(...problemsOf(peer, others))
  for (const { pid, occasional = peers.get(pid)?.occasional } of add) {
    if (occasional) issues.push(`${pid} is an occasional client`)
  }
  if (issues.length > 0) {
    throw new ClusterError('CHANGE_INVALID', `the members stay as they are: ${issues.join('; ')}`, {
      issues,
    })
  }
  const disks = replace.map((pid) => {
    return { pid, ...(membership.identities.get(pid) ?? { replicaId: 0, incarnation: 0 }) }
  })
  return { add: add.map(plainPeer), remove, replace: disks }
}

function problemsOf({ pid, endpoint, publicKey }: Peer, others: Peers): readonly string[] {
  const error = endpointError(endpoint, 'connect')
  const issues = error === undefined ? [] : [`${pid}: expected ${error.expected}, got ${error.got}`]
  const keys = keysOf(publicKey)
  for (const other of others.values()) {
    if (other.pid === pid) continue
    if (keysOf(other.publicKey).some((key) => keys.includes(key))) {
      issues.push(`${pid} has the public key of ${other.pid}`)
    }
  }
  const hasKeys = [...others.values()].some((other) => other.publicKey !== undefined)
  if (hasKeys && keys.length === 0) issues.push(`${pid} needs a publicKey, as all peers have one`)
  return issues
}

function keysOf(publicKey: Peer['publicKey']): readonly string[] {
  return publicKey === undefined ? [] : [publicKey].flat()
}

/** An `undefined` key would make two equal changes differ after their way through a message. */
function plainPeer({ pid, endpoint, publicKey }: Peer): Peer {
  return publicKey === undefined ? { pid, endpoint } : { pid, endpoint, publicKey }
}
