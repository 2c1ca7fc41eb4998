/** An atomic register as streams: a majority stores it, and every node reads and writes it. */
import * as t from 'io-ts'
import { BROADCAST, type Mailbox, decodeMessage, majority, replyWith, sendTo } from 'rx-cluster'
import * as rx from 'rxjs'

/** One node's copy. The higher `round` is newer, and the writer's pid `by` breaks ties. */
const Copy = t.type({ round: t.number, by: t.number, value: t.unknown })
type Copy = t.TypeOf<typeof Copy>
/** Asks peers for their copy. Unless `copy` is null, they first store it if it is newer. */
const Query = t.type({ queryId: t.number, copy: t.union([Copy, t.null]) })
const Answer = t.type({ answerTo: t.number, copy: Copy })

/** The real clock and randomness. A simulation passes its own. */
const SYSTEM = { random: Math.random, scheduler: rx.asyncScheduler as rx.SchedulerLike }

function newer(a: Copy, b: Copy): Copy {
  if (a.round !== b.round) return a.round > b.round ? a : b
  return a.by >= b.by ? a : b
}

/**
 * Returns this node's part of a register that all nodes of the cluster share.
 *
 * A read emits the value of the last completed write of any node. Reads and writes wait until a
 * majority of the nodes is reachable. Subscribe to `serve` once, on every node.
 *
 * Source: Attiya, Bar-Noy, Dolev: "Sharing Memory Robustly in Message-Passing Systems", JACM 42(1),
 * 1995.
 *
 * Limit: a node that restarts has forgotten its copy. `openStore` of `rx-cluster/raft` keeps it
 * on disk.
 */
export function register(mailbox: Mailbox, { everyMs = 100 } = {}, { random, scheduler } = SYSTEM) {
  let stored: Copy = { round: 0, by: 0, value: undefined }
  let lastQueryId = Math.floor(random() * 2 ** 30)

  /** Keeps a copy if it is newer, and returns the one that is kept. */
  function keepNewer(copy: Copy): Copy {
    stored = newer(copy, stored)
    return stored
  }

  const serve = mailbox.inbox.pipe(
    decodeMessage(Query),
    replyWith(mailbox, ({ msg }) => {
      if (msg.copy !== null) keepNewer(msg.copy)
      return [{ answerTo: msg.queryId, copy: stored }]
    }),
  )

  /** Repeats a query until a majority has answered, and emits the newest copy. */
  function query(copy: Copy | null) {
    return rx.defer(() => {
      lastQueryId += 1
      const queryId = lastQueryId
      // Queries are idempotent, so repeating one is safe.
      const sending = rx.timer(0, everyMs, scheduler).pipe(
        rx.map(() => ({ pid: BROADCAST, msg: { queryId, copy }, ttlMs: everyMs })),
        sendTo(mailbox.outbox),
      )
      return mailbox.inbox.pipe(
        decodeMessage(Answer),
        rx.filter(({ msg }) => msg.answerTo === queryId),
        majority(mailbox.peers),
        // `sending` never emits: it runs until the majority is complete.
        rx.takeUntil(sending),
        rx.map(({ answers }) => answers.map(({ msg }) => msg.copy)),
        rx.map((copies) => copies.reduce(newer, stored)),
      )
    })
  }

  /** Emits the value of a copy once a majority has that copy or a newer one. */
  function store(copy: Copy) {
    return query(keepNewer(copy)).pipe(rx.map(() => copy.value))
  }

  /** A read stores its result at a majority, so that no later read emits an older value. */
  function read() {
    return query(null).pipe(rx.switchMap(store))
  }

  function write(value: unknown) {
    return query(null).pipe(
      rx.map((latest) => ({ round: latest.round + 1, by: mailbox.pid, value })),
      rx.switchMap(store),
    )
  }

  return { serve, read, write }
}
