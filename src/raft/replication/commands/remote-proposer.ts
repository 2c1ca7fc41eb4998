/** Proposes commands through the replicas of other nodes. */
import { type BlockOutcome, contentsOf } from './relayed-commands.ts'
import { type MessageLimits, blockBudget } from '../members/message-budget.ts'
import { type Observable, Subscription } from 'rxjs'
import { Proposer, type ProposerSetup } from './proposer.ts'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { CommandHeader } from '../../consensus/log/command.ts'
import type { Proposal } from '../../consensus/raft/raft-state.ts'

/** The dependencies of a proposer on a node without a replica. */
export interface RemoteSetup extends Pick<
  ProposerSetup,
  'group' | 'maxPending' | 'scheduler' | 'random'
> {
  readonly limits: MessageLimits | (() => MessageLimits)
  /**
   * Sends a block, and retries until a member answers. If it errors, the block's commands fail with
   * that error.
   */
  readonly ask: (proposal: Proposal) => Observable<BlockOutcome>
}

/** Proposes the commands of a client. It needs no retry timer, because `ask` retries by itself. */
export class RemoteProposer<Command, Result> extends Proposer<Command, Result> {
  readonly #requests = new Subscription()

  constructor({ limits, ask, ...setup }: RemoteSetup) {
    super({
      ...setup,
      budget: () => blockBudget(typeof limits === 'function' ? limits() : limits, setup.group),
      propose: (blocks) => {
        for (const block of blocks) {
          const request = ask(block).subscribe({
            next: (outcome) => this.#onOutcome(block, outcome),
            error: (error: unknown) => this.#onRefused(block, error),
          })
          this.#requests.add(request)
        }
      },
    })
    // Always send. A member that has just lost its leader holds the block. One that is starting or
    // cut off declines it, and `ask` tries another.
    this.proposals.onLeader(true)
  }

  /**
   * Records that a member has not answered, so commands may have been applied without a reported
   * result.
   */
  onMissed(): void {
    this.proposals.onMissed()
  }

  override close(cause: ClusterError): void {
    this.#requests.unsubscribe()
    super.close(cause)
  }

  #onOutcome(block: Proposal, outcome: BlockOutcome): void {
    const { proposals } = this
    const { session, nonce, applied, failed, expired, isPartial = false } = outcome
    if (nonce !== undefined) proposals.onSession(nonce, session)
    if (isPartial) proposals.onMissed()
    const headerOf = (number: number): CommandHeader => ({ session, number, settled: 1 })
    for (const [number, index, result] of applied) {
      const one = { index, term: 0, command: undefined, result }
      proposals.onCommand(headerOf(number), { type: 'applied', applied: one })
    }
    for (const [number, message] of failed) {
      proposals.onCommand(headerOf(number), { type: 'threw', error: new Error(message) })
    }
    for (const number of expired) proposals.onCommand(headerOf(number), { type: 'expired' })
    if (isPartial) proposals.repeat(contentsOf(block).commands)
  }

  #onRefused(block: Proposal, error: unknown): void {
    const { nonces, commands } = contentsOf(block)
    for (const nonce of nonces) this.proposals.refuseSession(nonce, error)
    for (const header of commands) this.proposals.onCommand(header, { type: 'refused', error })
  }
}
