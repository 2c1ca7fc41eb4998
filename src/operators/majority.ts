/** The operator `majority`. */
import { type Observable, type OperatorFunction, defer, tap } from 'rxjs'
import { A_BOOLEAN, checkArgument, checkOptions } from '../common/model/check-arguments.ts'
import type { Envelope } from '../common/model/envelope.ts'
import type { Peers } from '../common/model/peer.ts'
import { mapOwners, ownEnvelopes, ownPeers } from '../common/ports/own-marks.ts'
import { EMITTED_PEERS, VOTERS } from './internal/voters.ts'
import { type Quorum, quorum } from './quorum.ts'
import type { Pid } from '../common/model/pid.ts'
import { markedOperator } from '../common/runtime/awaited-calls.ts'

const OPTIONS = { optional: { follow: A_BOOLEAN } }

/** Options for `majority`. */
export interface MajorityOptions {
  /**
   * Whether to track changes to the peers, so that added peers count and answers from removed peers
   * do not. Default: false, which uses the peers at the time of subscription.
   */
  readonly follow?: boolean | undefined
}

/**
 * Collects answers from distinct peers until they and this node form a majority of the cluster.
 *
 * ```ts usage
 * node.inbox
 *   .pipe(decodeMessage(Vote), takeUntil(timer(500)), majority(node.peers))
 *   .subscribe(({ answers }) => console.log(answers.map(({ pid }) => pid)))
 * ```
 *
 * ```marbles
 * # in a cluster of five, answers from two peers are enough
 * majority
 * peers   p--------
 * source  -a-b-c---
 * a = 2: "yes"
 * b = 2: "yes"
 * c = 3: "yes"
 * p = [2,3,4,5]
 * ----
 * result  -----(M|)
 * M = {"answers":["a","c"],"missing":[4,5]}
 * ```
 *
 * This node counts as one answer, so the operator needs ⌊(peers + 1) / 2⌋ answers from peers, and
 * none in a single-node cluster. Answers from other senders are ignored. The result emits,
 * completes and errors like `quorum`. An occasional client is no voter for its peers, but counts
 * itself, so pass the voters' pids there.
 *
 * If you pass the peers of a `withSelf` mailbox, this node votes like any other. It is counted only
 * after its own answer has arrived, and that answer is included in `answers`. The same holds for a
 * map with this node's entry that you also give to `node.peers`. With any other such map, pass
 * the answers as `withSelf` emits them: if they are copied first, the node is counted twice.
 *
 * If you pass pids, it waits for answers from more than half of them. This node counts only if it is
 * among them and answers itself. A protocol whose members change passes its own list, because
 * `node.peers` says who can be reached, not who may vote.
 *
 * Any two majorities of the same cluster share a node, so they cannot decide differently (Thomas:
 * "A Majority Consensus Approach to Concurrency Control for Multiple Copy Databases", ACM TODS
 * 4(2), 1979). The size of the cluster is therefore fixed at subscription. With `follow`,
 * majorities taken before and after a membership change may not overlap.
 *
 * @param peers the other nodes of the cluster, such as `node.peers`, or the pids of all voters
 * @param options whether to track changes to `peers`
 * @see {@link quorum} waits for any given number of answers and does not count this node.
 */
export function majority<E extends Pick<Envelope, 'pid'>>(
  peers: Observable<Peers> | readonly Pid[] | ReadonlySet<Pid>,
  options: MajorityOptions = {},
): OperatorFunction<E, Quorum<E>> {
  checkArgument('majority', 'peers', peers, VOTERS)
  checkOptions('majority', options, OPTIONS)
  return markedOperator('majority', (source) =>
    defer(() => {
      if (!('subscribe' in peers))
        return source.pipe(quorum((count) => Math.floor(count / 2) + 1, { peers }))
      let latest: Peers = new Map()
      let pids = new Set<Pid | undefined>()
      let hasOwnPeer = false
      let ownPid: Pid | undefined
      const voters = peers.pipe(
        tap((current) => {
          checkArgument('majority', 'a value of peers', current, EMITTED_PEERS)
          latest = current
          // Copy the pids, because the application may change the map while answers are collected.
          pids = new Set(current.keys())
          hasOwnPeer = [...current.values()].some((peer) => ownPeers.has(peer))
        }),
      )
      // Look for this node at each answer, because `node.peers` may get the map after this operator.
      const needed = (count: number): number => {
        const hasSelf = hasOwnPeer || pids.has(ownPid ?? mapOwners.get(latest))
        return Math.floor((count + (hasSelf ? 2 : 1)) / 2)
      }
      return source.pipe(
        tap((answer) => {
          if (ownEnvelopes.has(answer)) ownPid = answer.pid
        }),
        quorum(needed, { ...options, peers: voters }),
      )
    }),
  )
}
