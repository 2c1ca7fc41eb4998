/**
 * `byRounds` keeps the messages that arrive before their round has begun, and `scenario` tests it.
 *
 * Subscribe to `keeping` before the first round. Rounds must only rise: with two phases, number
 * them `2 * round + phase`. A node that falls more than `keptMax` messages behind fails with an
 * error, where `shareReplay(n)` would lose messages silently.
 */
import { BROADCAST, type Envelope, majority, withSelf } from 'rx-cluster'
import type { Scenario } from 'rx-cluster/testing'
import * as rx from 'rxjs'

export function byRounds<T>(
  inbox: rx.Observable<T>,
  roundOf: (item: T) => number,
  keptMax = 1_000,
) {
  let current = 0
  let kept: T[] = []
  const keep = (item: T) => {
    if (roundOf(item) >= current) kept.push(item)
    if (kept.length > keptMax)
      throw new Error(`over ${keptMax} messages are waiting in round ${current}`)
  }
  const messagesOf = (round: number) =>
    rx.defer(() => {
      current = round
      kept = kept.filter((item) => roundOf(item) >= round)
      return rx.concat([...kept], inbox).pipe(rx.filter((item) => roundOf(item) === round))
    })
  return { keeping: inbox.pipe(rx.tap(keep), rx.ignoreElements()), messagesOf }
}

// Three of five nodes take part, so each round needs every message.
export const scenario: Scenario = {
  peers: 5,
  untilMs: 3_000,
  maxDown: 0,
  protocol(node) {
    if (node.pid > 3) return node.inbox.pipe(rx.ignoreElements())
    const { inbox, outbox, peers } = withSelf(node)
    const { keeping, messagesOf } = byRounds(inbox, ({ msg }: Envelope) => Number(msg))
    const play = (round: number) => {
      outbox.next({ pid: BROADCAST, msg: round })
      return messagesOf(round).pipe(majority(peers))
    }
    return rx.merge(keeping, rx.range(1, 5).pipe(rx.concatMap(play), rx.count()))
  },
  checks(world) {
    let finished = 0
    world.trace.pipe(rx.filter(({ type }) => type === 'output')).subscribe(() => finished++)
    world.eventually('all finish', 15_000, () => finished === 3)
  },
}
