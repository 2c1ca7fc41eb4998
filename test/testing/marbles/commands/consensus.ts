/** The consensus examples as protocols of marble tests, and the command of `withSelf`. */
import * as rx from 'rxjs'
import { election } from '../../../../examples/consensus/election.ts'
import { paxos } from '../../../../examples/consensus/paxos.ts'
import { raft } from '../../../../examples/raft.ts'
import { twoPhaseCommit } from '../../../../examples/consensus/two-phase-commit.ts'
import { BROADCAST, type OutgoingEnvelope, majority, withSelf } from '../../../../src/index.ts'
import type { MarbleCommand } from '../../../../src/testing/marbles/command.ts'
import type { Protocol } from '../../../../src/testing/simulation/world.ts'
import { marbleMailbox } from '../marble-mailbox.ts'

/** The election of the README, which keeps its vote in memory. A command makes a candidate. */
const forgetful: Protocol<unknown> = (node, _local, commands) => {
  const { inbox, outbox, peers } = withSelf(node)
  const on = (name: string) => inbox.pipe(rx.filter(({ msg }) => msg === name))
  on('ask').pipe(rx.take(1)).subscribe(({ pid }) => outbox.next({ pid, msg: 'vote' }))
  commands.subscribe(() => outbox.next({ pid: BROADCAST, msg: 'ask' }))
  return on('vote').pipe(majority(peers), rx.map(() => `node ${node.pid} leads`))
}

export const CONSENSUS_PROTOCOLS: Readonly<Record<string, Protocol<unknown>>> = {
  forgetful,
  paxos: (node, { disk }, commands) => paxos(node, disk, commands.pipe(rx.map(String))),
  /** The command "refuse" makes a node vote no. */
  commit: (node, { disk }, commands) => {
    let agrees = true
    commands.subscribe((command) => (agrees &&= command !== 'refuse'))
    const begin = commands.pipe(rx.filter((command) => command === 'begin'))
    return twoPhaseCommit(node, disk, { begin, canCommit: () => agrees })
  },
  paperRaft: (node, { disk }, commands) =>
    raft(node, disk, commands).pipe(
      rx.map((output) => ('leader' in output ? `leads term ${output.term}` : output.entry.command)),
    ),
  durableElection: (node, { disk }) =>
    election(node, disk).pipe(rx.map(({ leader, term }) => `node ${leader} leads term ${term}`)),
}

export const WITH_SELF: MarbleCommand = {
  name: 'withSelf',
  usage: 'withSelf, with the lane source for the outbox of pid 1, and the optional lane inbox',
  build(context) {
    const { mailbox, outbox } = marbleMailbox(context)
    const all = withSelf(mailbox)
    const source = context.values('source') as rx.Observable<OutgoingEnvelope>
    const sending = source.pipe(rx.tap((one) => all.outbox.next(one)), rx.ignoreElements(), rx.share())
    const result = new rx.Observable((subscriber) => {
      subscriber.add(sending.subscribe())
      return all.inbox.subscribe(subscriber)
    })
    return { result, lanes: { outbox } }
  },
}
