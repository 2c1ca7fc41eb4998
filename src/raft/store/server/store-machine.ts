/** The state machine of a store. */
import { STORE_VERSION, StoreState } from '../state/store-state.ts'
import { type SavedPart, loadStore, saveStore } from '../state/store-snapshot.ts'
import { type StoreCommand, type StoreResult, isStoreCommand } from '../state/store-command.ts'
import type { Observer } from 'rxjs'
import type { OpenReplica } from '../../replication/live-replica.ts'
import {
  BORROWING_MACHINES,
  COPY_ON_WRITE_MACHINES,
  LEAN_SAVES,
  type StateMachine,
} from '../../replication/state/state-machine.ts'
import { invalidArgument } from '../../../common/model/check-arguments.ts'
import type { HeapWatch } from './heap-watch.ts'
import type { LockTable } from './lock-table.ts'

/** The replica of a store. */
export type StoreReplica = OpenReplica<StoreState, StoreCommand, StoreResult>

/** @param commands receives each valid command, just before it is applied */
export function storeMachine(
  commands: Pick<Observer<StoreCommand>, 'next'>,
  locks?: LockTable,
  heap?: HeapWatch,
): StateMachine<StoreState, StoreCommand, StoreResult> {
  const machine: StateMachine<StoreState, StoreCommand, StoreResult> = {
    version: STORE_VERSION,
    initial: () => new StoreState(),
    apply: (state, command, { index, version = 1 }) => {
      if (!isStoreCommand(command)) {
        throw invalidArgument('propose', ['command: expected a store command'])
      }
      commands.next(command)
      locks?.onCommand(command, index, state)
      const result = state.apply(command, index, version)
      heap?.check(state, command)
      return result
    },
    hash: (state) => state.hash,
    save: (state, version = 1) => saveStore(state, version),
    load: (state, part) => {
      loadStore(state, part as SavedPart)
      heap?.check(state)
    },
  }
  BORROWING_MACHINES.add(machine)
  COPY_ON_WRITE_MACHINES.add(machine)
  LEAN_SAVES.set(machine, (state: StoreState, version = 1) => saveStore(state, version, true))
  return machine
}
