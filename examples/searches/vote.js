/**
 * A small protocol for the recipes of this folder. Each validator votes for the first value that it
 * hears of, and a node decides once `quorum` validators have voted for one value. The field `by`
 * stands for a signature.
 */
import { broadcast, byType, sendTo, withSelf } from 'rx-cluster'
import * as rx from 'rxjs'

export function vote(node, { storage }, wishes, { me, quorum }) {
  const { inbox, outbox } = withSelf(node)
  const voteFor = ({ msg }) => {
    if (!storage.has('vote')) storage.set('vote', msg.value)
    return { type: 'vote', by: me, value: storage.get('vote') }
  }
  const proposals = wishes.pipe(rx.map(({ name }) => ({ type: 'proposal', value: name })))
  const ownVotes = inbox.pipe(byType('proposal'), rx.map(voteFor))
  const sending = rx.merge(proposals, ownVotes).pipe(broadcast(), sendTo(outbox))
  const decisions = inbox.pipe(
    byType('vote'),
    rx.groupBy(({ msg }) => msg.value),
    rx.mergeMap((votes) =>
      votes.pipe(
        rx.distinct(({ msg }) => msg.by),
        rx.skip(quorum - 1),
      ),
    ),
    rx.map(({ msg }) => msg.value),
  )
  return rx.merge(sending, decisions)
}
