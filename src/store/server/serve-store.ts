/** Answers the requests of nodes that have no replica of a store. */
import {
  type Observable,
  type SchedulerLike,
  type Subscription,
  filter,
  map,
  merge,
  of,
  take,
  takeUntil,
  tap,
  timer,
} from 'rxjs'
import { type StoreReply, type StoreRequest, storeRequests } from '../client/store-requests.ts'
import type { LocalAccess, StoreReplica } from './local-access.ts'
import type { GroupMailbox } from '../../replication/open-replica.ts'
import type { StoreState } from '../state/store-state.ts'
import { handle } from '../../operators/handle.ts'

/** The client asks again after this time, maybe another replica. */
export const ANSWER_MS = 2_000
/** A request for changes waits so long for one. */
export const CHANGES_MS = 5_000
/** What the entries or changes of one answer have, but for the last one. */
const ANSWER_BYTES = 1024 * 1024

/** Answers requests from now on, until the mailbox closes. */
export function serveStore(
  mailbox: GroupMailbox,
  replica: StoreReplica,
  access: LocalAccess,
  scheduler: SchedulerLike,
): Subscription {
  const answer = (request: StoreRequest): Observable<Omit<StoreReply, 'leader'>> => {
    switch (request.type) {
      case 'propose':
        return replica.relayed.relay(request).pipe(map((propose) => ({ propose })))
      case 'read': {
        const { queries, mode } = request
        if (queries.length === 0) return of({ read: [] })
        const bytesMax = ANSWER_BYTES / queries.length
        const look = (state: StoreState) => queries.map((query) => state.read(query, bytesMax))
        return replica.read(look, { mode }).pipe(map((read) => ({ read })))
      }
      case 'changes':
        return nextChanges(access, request, scheduler).pipe(map((changes) => ({ changes })))
      case 'status':
        return replica
          .read(({ revision, bytes }) => ({ revision, bytes }), { mode: 'local' })
          .pipe(
            map((state) => {
              const { role, voters, learners, isRecovering, isExcluded } = replica.status.value
              return { status: { role, voters, learners, isRecovering, isExcluded, ...state } }
            }),
          )
      case 'transfer':
        return replica.transfer(request.to).pipe(map((transfer) => ({ transfer })))
    }
  }
  const leaderOf = (): StoreReply['leader'] => replica.status.value.leader ?? null
  return handle(mailbox, storeRequests(replica.group), ({ msg }) => {
    const patienceMs = msg.type === 'changes' ? 2 * CHANGES_MS : ANSWER_MS
    return answer(msg).pipe(
      map((reply): StoreReply => ({ leader: leaderOf(), ...reply })),
      takeUntil(timer(patienceMs, scheduler)),
    )
  }).subscribe()
}

/** Emits the next changes; after a while without one, from which revision on to ask again. */
function nextChanges(
  access: LocalAccess,
  { prefix, first, last = Infinity }: Extract<StoreRequest, { readonly type: 'changes' }>,
  scheduler: SchedulerLike,
) {
  let next = first
  const found = access.changes(prefix, first, last, ANSWER_BYTES).pipe(
    tap((batch) => void (next = batch.next)),
    filter(({ changes }) => changes.length > 0 || next > last),
  )
  const none = timer(CHANGES_MS, scheduler).pipe(map(() => ({ changes: [], next })))
  return merge(found, none).pipe(take(1))
}
