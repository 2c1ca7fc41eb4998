/** Known mistakes in the state of replicas, as edits of the sources. */
import type { Edit } from '../consensus/edited-copy.ts'

/** The edits of bugs by their names. */
export type PlantedBugs = Readonly<Record<string, readonly Edit[]>>

/** Found by `storeScenario`. */
export const PLANTED_BUGS: PlantedBugs = {
  'a snapshot without the sessions': [
    ['raft/replication/state/applier', 'const sessions = this.#sessions.save()', 'const sessions = []'],
  ],
  'entries that a snapshot has, applied again': [
    [
      'raft/replication/state/state-updater',
      'this.appliedIndex = last.index',
      'this.appliedIndex = this.#raft.log.base.index',
    ],
  ],
  'a state that was loaded, and not used': [
    ['raft/replication/state/applier', '    this.#state = this.#loading.#state\n', ''],
  ],
}

const SESSIONS = 'raft/replication/commands/sessions'
const STATE = 'raft/store/state/store-state'

/** For `wholeStoreScenario`. */
export const STORE_BUGS: PlantedBugs = {
  'a read before this replica has applied that far': [
    ['raft/replication/state/state-updater', 'if (read.index <= this.appliedIndex)', 'if (read.index >= 0)'],
  ],
  'an ended session whose commands run again': [
    [SESSIONS, 'const SESSIONS_MAX = 10_000', 'const SESSIONS_MAX = 2'],
    [
      SESSIONS,
      'if (session === undefined) return EXPIRED',
      'if (session === undefined) return NEW',
    ],
  ],
  'only the last command of a session remembered': [
    [
      SESSIONS,
      '    this.#sessions.get(session)?.results.set(number, result)',
      '    this.#sessions.get(session)?.results.clear()\n' +
        '    this.#sessions.get(session)?.results.set(number, result)',
    ],
  ],
  'a condition judged before the write is in the log': [
    [
      'raft/store/server/local-access',
      'return this.#replica.submit(command, keysOf(command))',
      "return command.type !== 'transact' || command.if.length === 0" +
        ' ? this.#replica.propose(command) : this.#replica.read((state) => command.if.every((one) =>' +
        ' (state.find(one.key)[0]?.revision ?? 0) === one.revision)).pipe(' +
        'concatMap((holds) => this.#replica.propose({ ...command, if: holds ? [] : command.if })))',
    ],
    ['raft/store/server/local-access', 'concat,', 'concat, concatMap,'],
  ],
  'leases that each replica ends by its own clock': [
    [
      STATE,
      'this.leases.advance(command)',
      'this.leases.advance({ ...command, atMs: performance.now() })',
    ],
  ],
  'a token that each process counts itself': [
    [
      'raft/store/client/leases/owned-leases',
      'use({ lease, token }',
      'use({ lease, token: (this.tokens = (this.tokens ?? 0) + 1) }',
    ],
  ],
  'a deletion without a revision of its own': [
    [STATE, 'StoreRecord(key, ++this.revision', 'StoreRecord(key, this.revision'],
  ],
  'a watch that goes on one change too far': [
    ['raft/store/client/remote/remote-access', 'next: (parts.at(-1)', 'next: 1 + (parts.at(-1)'],
  ],
  'a holder that relies on its lease for too long': [
    ['raft/store/client/leases/hold-lease', 'const SAFE_SHARE = 0.9', 'const SAFE_SHARE = 2'],
  ],
  'a lock that goes to the latest request': [
    ['raft/store/state/leases', 'this.#locks.get(name)?.[0]', 'this.#locks.get(name)?.at(-1)'],
  ],
  'a lease that does not end its keys at all replicas': [
    [
      'raft/store/state/leases',
      "if (found !== undefined) this.#change(lease, found, { expiresAtMs: 'new' })",
      '',
    ],
  ],
  'a command of another node that is relayed without its number': [
    [
      'raft/replication/commands/proposals',
      'encodeCommandHeader(payload, { session, number, settled })',
      'encodeCommandHeader(payload, { session, number: (this.relays = (this.relays ?? 0) + 1), settled: 1 })',
    ],
  ],
}
