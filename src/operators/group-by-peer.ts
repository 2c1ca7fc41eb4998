/** The operator `groupByPeer`. */
import { NEVER, concat, defer, filter, groupBy, map, share, withLatestFrom } from 'rxjs'
import type { GroupedObservable, Observable, OperatorFunction } from 'rxjs'
import { AN_OBSERVABLE, checkArgument } from '../common/model/check-arguments.ts'
import type { Envelope } from '../common/model/envelope.ts'
import type { Peers } from '../common/model/peer.ts'
import type { Pid } from '../common/model/pid.ts'

/**
 * Groups envelopes by sender. A group completes when its peer is removed.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(groupByPeer(node.peers), mergeMap((group) => group.pipe(dedupe(100))))
 *   .subscribe(({ pid, msg }) => console.log(pid, msg))
 * ```
 *
 * ```marbles
 * # each sender gets a group, and removing peer 2 ends its group
 * groupByPeer
 * source  -a-b-c----d-|
 * peers   p------q-----
 * a = 2: "one"
 * b = 3: "one"
 * c = 2: "two"
 * d = 3: "two"
 * p = [2,3]
 * q = [3]
 * ----
 * result  -G-H--------|
 * G       -a---c-|
 * H       ---b------d-|
 * G = a stream of 2
 * H = a stream of 3
 * ```
 *
 * A group starts with its sender's first envelope. Groups are hot, so subscribe to them
 * immediately. A peer that is added again gets a new group. Envelopes from non-members are dropped.
 * Completion and errors reach every open group. Errors from `peers` pass through, and its
 * completion is ignored. The operator stays subscribed to the source and to `peers` as long as any
 * group has a subscriber.
 *
 * @param peers the current peers, such as `node.peers`. It must emit on subscription, because
 *   envelopes that arrive before its first value are dropped
 * @see {@link fromPeer} keeps the envelopes from specific senders.
 */
export function groupByPeer<E extends Pick<Envelope, 'pid'>>(
  peers: Observable<Peers>,
): OperatorFunction<E, GroupedObservable<Pid, E>> {
  checkArgument('groupByPeer', 'peers', peers, AN_OBSERVABLE)
  return (source) =>
    defer(() => {
      const currentPeers = concat(peers, NEVER).pipe(share())
      return source.pipe(
        withLatestFrom(currentPeers),
        filter(([envelope, current]) => current.has(envelope.pid)),
        map(([envelope]) => envelope),
        groupBy((envelope) => envelope.pid, {
          duration: ({ key }) => currentPeers.pipe(filter((current) => !current.has(key))),
        }),
      )
    })
}
