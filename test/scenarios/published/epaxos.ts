/**
 * How three replicas of Egalitarian Paxos commit and recover an instance (Moraru et al., "There Is
 * More Consensus in Egalitarian Parliaments", 2013). All commands interfere, and none is executed.
 *
 * The error (Sutra, "On the correctness of Egalitarian Paxos", 2020): a replica keeps one ballot,
 * so it reports an old vote as if it belonged to the last ballot that it has joined.
 * The correction: it also keeps the ballot of its vote.
 */
import * as rx from 'rxjs'
import { BROADCAST, type Mailbox, type Pid, withSelf } from '../../../src/index.ts'
import {
  type Local,
  type PlanCommand,
  type Scenario,
  oneEntryPerIndex,
} from '../../../src/testing.ts'
import { ADVISED, type Edition, draw, on, stable, timeouts, upTo, wire } from './parts.ts'

const RECOVERY_MS = 100

type Value = { command: string; deps: number[] }
type Vote = {
  status: 'none' | 'preAccepted' | 'accepted' | 'committed'
  value: Value
  votedIn: number
}
type Instance = Vote & { joined: number; lastLed: number }
/** The last digit of an instance's id, and of any ballot but 0, is the pid of its owner. */
type Round = { id: number; ballot: number }
type Question = Round & ({ type: 'prepare' } | { type: 'preAccept' | 'accept'; value: Value })
type Answer = Round & Vote & { type: `${Question['type']}Ok` }
type Message = Question | Answer | { type: 'commit'; id: number; value: Value }
type Committed = { index: number; entry: Value }

const NOOP: Value = { command: 'noop', deps: [] }
const union = (ids: number[]) => [...new Set(ids)].sort((a, b) => a - b)

function replica(
  node: Mailbox,
  local: Local,
  commands: rx.Observable<PlanCommand>,
  edition: Edition,
) {
  const { received, send } = wire<Message>(withSelf(node))
  const state = stable(local, { proposals: 0, instances: {} as Record<number, Instance> })
  const committed = new rx.Subject<Committed>()
  const heardOf = new rx.Subject<number>()
  const knownIds = () => Object.keys(state.instances).map(Number)

  function instanceOf(id: number): Instance {
    state.instances[id] ??= { status: 'none', value: NOOP, votedIn: 0, joined: 0, lastLed: 0 }
    heardOf.next(id)
    return state.instances[id]
  }

  function withOwnDeps(id: number, { command, deps }: Value): Value {
    const seen = knownIds().filter((other) => other !== id && instanceOf(other).status !== 'none')
    return { command, deps: union([...deps, ...seen]) }
  }

  function vote({ id, ballot }: Round, status: Vote['status'], value: Value) {
    Object.assign(instanceOf(id), { status, value, votedIn: ballot, joined: ballot })
    value.deps.forEach(instanceOf)
  }

  function onPrepare(from: Pid, { id, ballot }: Round) {
    const instance = instanceOf(id)
    const { status, value, joined } = instance
    if (ballot <= joined) return
    const votedIn = edition === 'corrected' ? instance.votedIn : joined
    instance.joined = ballot
    send(from, { type: 'prepareOk', id, ballot, status, value, votedIn })
  }

  function onProposal(from: Pid, msg: Question & { value: Value }) {
    const { type, id, ballot } = msg
    const instance = instanceOf(id)
    if (ballot < instance.joined || instance.status === 'committed') return
    const hasVoted = instance.status !== 'none' && instance.votedIn === ballot
    if (type === 'accept') vote(msg, 'accepted', msg.value)
    else if (!hasVoted) vote(msg, 'preAccepted', withOwnDeps(id, msg.value))
    const { status, value, votedIn } = instance
    send(from, { type: `${type}Ok`, id, ballot, status, value, votedIn })
  }

  function learn(id: number, value: Value) {
    Object.assign(instanceOf(id), { status: 'committed', value })
    committed.next({ index: id, entry: value })
  }

  function commit(id: number, value: Value) {
    learn(id, value)
    for (const pid of node.peers.value.keys()) send(pid, { type: 'commit', id, value })
  }

  function onMessage(from: Pid, msg: Message) {
    if (msg.type === 'prepare') onPrepare(from, msg)
    else if (msg.type === 'preAccept' || msg.type === 'accept') onProposal(from, msg)
    else if (msg.type === 'commit') learn(msg.id, msg.value)
  }

  /** Emits the first answer of each node that is asked. */
  function ask(to: Pid, question: Question) {
    send(to, question)
    return received.pipe(
      rx.filter(({ msg }) => msg.type === `${question.type}Ok`),
      rx.map(({ from, msg }) => ({ from, ...(msg as Answer) })),
      rx.filter(({ id, ballot }) => id === question.id && ballot === question.ballot),
      rx.distinct(({ from }) => from),
    )
  }

  function askMajority(question: Question) {
    return ask(BROADCAST, question).pipe(rx.bufferCount(2), rx.take(1))
  }

  /** The owner and its neighbour are a fast quorum, so the neighbour's answer is committed. */
  function fastPath(command: string) {
    const id = 10 * ++state.proposals + node.pid
    const value = withOwnDeps(id, { command, deps: [] })
    vote({ id, ballot: 0 }, 'preAccepted', value)
    const answers = ask((node.pid % 3) + 1, { type: 'preAccept', id, ballot: 0, value })
    return on(answers, (answer) => {
      if (instanceOf(id).joined === 0) commit(id, answer.value)
    })
  }

  function accept(round: Round, value: Value) {
    return askMajority({ type: 'accept', ...round, value }).pipe(rx.map(() => value))
  }

  function slowPath(round: Round, { command }: Value) {
    const value = withOwnDeps(round.id, { command, deps: [] })
    return askMajority({ type: 'preAccept', ...round, value }).pipe(
      rx.map((answers) => union(answers.flatMap((answer) => answer.value.deps))),
      rx.switchMap((deps) => accept(round, { command, deps })),
    )
  }

  /** Finishes an instance with the value that may already be committed, if there is one. */
  function finish(round: Round, votes: (Vote & { from: Pid })[]) {
    const latestFirst = votes.toSorted((a, b) => b.votedIn - a.votedIn)
    const latest = (status: Vote['status']) => latestFirst.find((one) => one.status === status)
    const decided = latest('committed')
    if (decided) return rx.of(decided.value)
    const hasOwner = votes.some(({ from }) => from === round.id % 10)
    const seen = latest('preAccepted')
    const binding = latest('accepted') ?? (hasOwner ? undefined : seen)
    return binding ? accept(round, binding.value) : slowPath(round, seen?.value ?? NOOP)
  }

  function explicitPrepare(id: number) {
    const instance = instanceOf(id)
    const highest = Math.max(instance.joined, instance.lastLed)
    instance.lastLed = 10 * (Math.floor(highest / 10) + 1) + node.pid
    const round = { id, ballot: instance.lastLed }
    return askMajority({ type: 'prepare', ...round }).pipe(
      rx.switchMap((votes) => finish(round, votes)),
    )
  }

  function recoverWhileOpen(id: number) {
    const values = timeouts(local, RECOVERY_MS).pipe(
      rx.takeWhile(() => instanceOf(id).status !== 'committed'),
      rx.switchMap(() => explicitPrepare(id)),
    )
    return on(values, (value) => commit(id, value))
  }

  return rx.merge(
    committed,
    rx.merge(heardOf, knownIds()).pipe(rx.distinct(), rx.mergeMap(recoverWhileOpen)),
    on(received, ({ from, msg }) => onMessage(from, msg)),
    commands.pipe(rx.mergeMap(({ name }) => fastPath(name))),
  )
}

/** Four commands, at random times and replicas. */
export const epaxos = (edition: Edition): Scenario<PlanCommand, Committed> => ({
  ...ADVISED,
  peers: 3,
  minPeers: 3,
  untilMs: 3_000,
  recoveryMs: 1_000,
  commands: (random) =>
    [...'abcd'].map((name) => ({ atMs: draw(random, 1_500), pid: draw(random, 3), name })),
  protocol: (node, local, commands) => replica(node, local, commands, edition),
  checks: (world) =>
    world.check(
      'one value per instance',
      oneEntryPerIndex((committed) => committed),
    ),
})

/** The error needs several unfinished recoveries. So this has more commands, and loses most last steps. */
export function lossyEpaxos(edition: Edition): Scenario<PlanCommand, Committed> {
  const scenario = epaxos(edition)
  return {
    ...scenario,
    commands: (random) =>
      upTo(12).map((count) => ({
        atMs: draw(random, 1_500),
        pid: draw(random, 3),
        name: `c${count}`,
      })),
    checks(world, plan) {
      world.inject('drop 70% of accept')
      world.inject('drop 70% of commit')
      scenario.checks?.(world, plan)
    },
  }
}
