/** Handles the commands of a replica, both its own and relayed ones, from proposal to result. */
import { type Applied, BORROWING_MACHINES } from '../state/state-machine.ts'
import { Applier, detached } from '../state/applier.ts'
import { COMMAND_BYTES_MAX, type MessageLimits, blockBudget } from '../members/message-budget.ts'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import { DEFAULT_LIMITS } from '../../../common/model/limits.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { Proposer, type ProposerSetup } from './proposer.ts'
import { RelayedCommands } from './relayed-commands.ts'
import type { ReplicaOptions } from '../replica.ts'
import { Subject } from 'rxjs'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { observation } from '../replica-observer.ts'
import { MachineForm } from '../state/machine-form.ts'

/** What the commands of a replica depend on. */
export interface CommandsSetup<State, Command, Result>
  extends Pick<ReplicaOptions<State, Command, Result>, 'machine'>, Omit<ProposerSetup, 'budget'> {
  readonly pid: Pid
  readonly limits: MessageLimits
  /** Whether the group has other members. */
  isShared(): boolean
  onThrew(index: Index, error: unknown): void
  onRejected(index: Index, error: unknown): void
  onMissingFields(fields: readonly string[]): void
  onWrongForm(problem: string): void
}

/** Proposes, relays and applies the commands of one replica. */
export class ReplicaCommands<State, Command, Result> {
  readonly proposer: Proposer<Command, Result>
  readonly relayed: RelayedCommands
  readonly applier: Applier<State, Command, Result>
  readonly applied = new Subject<Applied<Command, Result>>()

  constructor(setup: CommandsSetup<State, Command, Result>) {
    const { pid, group, limits, machine } = setup
    const budget = blockBudget(limits, group)
    // In a group of one, commands are never sent, so the message limits do not restrict their size.
    const alone = { ...budget, commandBytes: COMMAND_BYTES_MAX }
    this.proposer = new Proposer({ ...setup, budget: () => (setup.isShared() ? budget : alone) })
    const { proposals } = this.proposer
    this.relayed = new RelayedCommands(setup.propose, group, limits)
    const codec = messagePack({ ...DEFAULT_LIMITS, lendsBinaries: BORROWING_MACHINES.has(machine) })
    this.applier = new Applier(machine, codec, {
      onSession: (nonce, index) => {
        proposals.onSession(nonce, index)
        this.relayed.onSession(nonce, index)
      },
      onNewCommand: (header, index, outcome) => {
        const { observer } = observation
        if (observer !== undefined) {
          observer.applied(pid, group, header, index, { ...outcome, hash: this.applier.hash() })
        }
        if (outcome.type === 'threw') setup.onThrew(index, outcome.error)
        else if (outcome.type === 'applied' && this.applied.observed) {
          this.applied.next(detached(outcome.applied))
        }
      },
      onCommand: (header, outcome) => {
        proposals.onCommand(header, outcome)
        this.relayed.onCommand(header, outcome)
      },
      onRejected: setup.onRejected,
      onMissingFields: setup.onMissingFields,
      // Check only applications' machines. The machines in `BORROWING_MACHINES` are the library's
      // own.
      form: BORROWING_MACHINES.has(machine) ? undefined : new MachineForm(setup.onWrongForm),
    })
  }

  /**
   * Resends all unanswered commands if there is a leader. It is called after a change of leader,
   * and after a snapshot is loaded.
   */
  onLeader(hasLeader: boolean): void {
    this.proposer.proposals.onLeader(hasLeader)
    this.relayed.onLeader(hasLeader)
  }

  close(error: ClusterError): void {
    this.proposer.close(error)
    this.relayed.close(error)
  }
}
