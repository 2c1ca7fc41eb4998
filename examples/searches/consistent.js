/**
 * Checks that a node never contradicts itself. To see the check work, give `vote` a `new Map()` in
 * place of `storage`. It then fails in more seeds than `agreement` does.
 */
import * as rx from 'rxjs'
import scenario, { agreement } from './scenario.js'

const oneVote = (trace) =>
  trace.pipe(
    rx.filter(({ type, msg }) => type === 'sent' && msg?.type === 'vote'),
    rx.groupBy(({ pid }) => `node ${pid}`), // with rounds, add msg.round to the key
    rx.mergeMap((sends) =>
      sends.pipe(
        rx.map(({ msg }) => msg.value),
        rx.distinct(),
        rx.pairwise(),
        rx.map((values) => `${sends.key} voted for ${values.join(' and ')}`),
      ),
    ),
  )

export default {
  ...scenario,
  checks(world) {
    world.check('agreement', agreement)
    world.check('one vote', oneVote)
    world.sometimes('a vote', ({ type, msg }) => type === 'sent' && msg?.type === 'vote')
  },
}
