/** The state machine of a store, and a signal for its watchers. */
import { Subject, asapScheduler } from 'rxjs'
import { type StoreCommand, type StoreResult, isStoreCommand } from '../state/store-command.ts'
import { invalidArgument } from '../../model/check-arguments.ts'
import type { StateMachine } from '../../replication/state-machine.ts'
import { StoreState } from '../state/store-state.ts'

/** A state machine whose changes are observed. */
export interface StoreMachine extends Required<
  StateMachine<StoreState, StoreCommand, StoreResult>
> {
  /** Emits after changes: once for all of a task. */
  readonly changed: Subject<void>
}

/** Creates the state machine of one replica. */
export function storeMachine(): StoreMachine {
  const changed = new Subject<void>()
  let isScheduled = false
  const notify = (): void => {
    if (isScheduled) return
    isScheduled = true
    asapScheduler.schedule(() => {
      isScheduled = false
      changed.next()
    })
  }
  return {
    changed,
    version: undefined,
    initial: () => new StoreState(),
    apply: (state, command, { index }) => {
      notify()
      if (!isStoreCommand(command))
        throw invalidArgument('propose', ['command: expected one of a store'])
      return state.apply(command, index)
    },
    hash: (state) => state.hash,
    save: (state) => state.save(),
    load: (state, part) => state.load(part as Parameters<StoreState['load']>[0]),
  }
}
