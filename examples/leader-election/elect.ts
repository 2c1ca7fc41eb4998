/** Leader election as streams: a leader needs a majority, and each node votes once per term. */
import * as t from 'io-ts'
import { BROADCAST, type Mailbox, type Pid, decodeMessage, majority, reply } from 'rx-cluster'
import * as rx from 'rxjs'

/** A candidate claims a term, and a leader (`leads`) renews its claim. The answer is `Yes`. */
const Claim = t.type({ term: t.Int, leads: t.boolean })
const Yes = t.type({ yes: Claim })
type Claim = t.TypeOf<typeof Claim>

/** The leader that a node follows, and the newest term that the node knows. */
export type ElectionState = { readonly leader: Pid | undefined; readonly term: number }

/** The real clock and randomness. A simulation passes its own. */
const SYSTEM = { random: Math.random, scheduler: rx.asyncScheduler as rx.SchedulerLike }

/**
 * Takes part in an election while it is subscribed to; completes when the node closes.
 *
 * Invariant: a term has at most one leader. A leader renews its claim every `everyMs`, and steps
 * down if no majority answers within `timeoutMs`. A node that receives no claim for 2 to 3 times
 * `timeoutMs` becomes a candidate.
 *
 * Limit: a node that restarts has forgotten its votes. `../consensus/election.ts` keeps them on
 * disk.
 */
export function elect(mailbox: Mailbox, { everyMs = 100, timeoutMs = 300 } = {}, system = SYSTEM) {
  const { scheduler } = system
  return rx.defer((): rx.Observable<ElectionState> => {
    // The newest term that this node knows. The node has already voted in that term.
    let term = 0
    const withoutLeader = (): ElectionState => ({ leader: undefined, term })

    /** Claims the term. Emits when a majority says yes; errors after `timeoutMs`. */
    function claim(leads: boolean) {
      mailbox.outbox.next({ pid: BROADCAST, msg: { term, leads }, ttlMs: timeoutMs })
      return mailbox.inbox.pipe(
        decodeMessage(Yes),
        rx.filter(({ msg }) => msg.yes.term === term && msg.yes.leads === leads),
        majority(mailbox.peers),
        rx.timeout({ first: timeoutMs, scheduler }),
        rx.map(() => ({ leader: mailbox.pid, term })),
      )
    }

    const renewal = rx.defer(() => claim(true))
    const leading = renewal.pipe(rx.repeat({ delay: () => rx.timer(everyMs, scheduler) }))

    /** Claims the next term, and leads it for as long as a majority says yes. */
    function campaign() {
      term += 1
      return rx.concat(rx.of(withoutLeader()), claim(false), leading)
    }

    function follow(pid: Pid, claimed: Claim): ElectionState {
      term = claimed.term
      return { leader: claimed.leads ? pid : undefined, term }
    }

    // A node that gets no claim becomes a candidate. Random timeouts make two at once unlikely.
    const timeout = rx.defer(() => rx.timer(timeoutMs * (2 + system.random()), scheduler))
    const candidacy = timeout.pipe(
      rx.switchMap(campaign),
      rx.catchError((_error, again) => again.pipe(rx.startWith(withoutLeader()))),
    )

    const following = mailbox.inbox.pipe(
      decodeMessage(Claim),
      rx.filter(({ msg }) => msg.term > term || (msg.term === term && msg.leads)),
      rx.tap((envelope) => mailbox.outbox.next(reply(envelope, { yes: envelope.msg }))),
      rx.map(({ pid, msg }) => follow(pid, msg)),
    )

    // Saying yes to a claim ends this node's candidacy or leadership, and restarts the timeout.
    return following.pipe(
      rx.startWith(withoutLeader()),
      rx.switchMap((state) => rx.concat(rx.of(state), candidacy)),
      rx.distinctUntilChanged((a, b) => a.leader === b.leader && a.term === b.term),
      rx.takeUntil(mailbox.closed),
    )
  })
}
