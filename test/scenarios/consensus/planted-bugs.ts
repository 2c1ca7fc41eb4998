/** Textbook bugs, as edits of the consensus examples. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { transformSync } from 'rolldown/utils'
import type { Scenario } from 'rx-cluster/testing'

type Edit = readonly [find: string, replacement: string]
export type Example = 'paxos' | 'two-phase-commit' | 'election' | 'raft' | 'multi-paxos'

/** Lets a process start with a part of its state lost. */
const forgets = (fields: string): Edit => [
  'rx.switchMap((state) => roles(',
  `rx.tap((state) => state.save({ ...state.value, ${fields} })), rx.switchMap((state) => roles(`,
]

export const CONSENSUS_BUGS: Readonly<Record<Example, Readonly<Record<string, Edit>>>> = {
  paxos: {
    'a proposer ignores earlier votes': ['latestVote(promises)?.value ?? ownValue', 'ownValue'],
    'a restart forgets the promise': forgets('promised: 0'),
    'an accept does not raise the promise': ['save({ promised: ballot, vote:', 'save({ vote:'],
    'a restart reuses a ballot': forgets('round: 0'),
    'a restart forgets the vote': forgets('vote: null'),
    'a proposer adopts the oldest vote': ['b.ballot - a.ballot', 'a.ballot - b.ballot'],
    'answers to another ballot count': [' && msg.ballot === question.ballot', ''],
    'an acceptor accepts below its promise': [
      'msg.ballot >= state.value.promised',
      "msg.type === 'accept' || msg.ballot >= state.value.promised",
    ],
    'two proposers share a ballot': ['round * 100 + all.pid', 'round'],
    'an acceptor answers before its vote is durable': ['return accepted.pipe(', 'return rx.of(0).pipe('],
  },
  'two-phase-commit': {
    'a repeated yes counts twice': [
      'quorum(all.peers.value.size)',
      'rx.skip(all.peers.value.size - 1), rx.take(1)',
    ],
    'a restart forgets the decision': forgets('decision: undefined'),
    'a restart forgets the vote': forgets('vote: undefined'),
    'a participant in doubt aborts after a timeout': [
      "rx.map(() => to(COORDINATOR, 'yes')),\n    sendTo(all.outbox)",
      "rx.map(() => 'abort')",
    ],
    'the decision is sent before it is durable': [
      'return saved.pipe(',
      "return (key === 'decision' ? rx.of(0) : saved).pipe(",
    ],
    'an unknown transaction is presumed committed': ["'decision', 'abort'", "'decision', 'commit'"],
  },
  election: {
    'a restart forgets the vote': forgets('votedFor: null'),
    'a restart forgets the term': forgets('term: 0'),
    'a vote is sent before it is durable': [
      'state.save({ term, votedFor: pid }).pipe(',
      'rx.of(state.save({ term, votedFor: pid })).pipe(',
    ],
    'votes of an earlier term count': [
      'msg.term >= state.value.term',
      "(type === 'vote' || msg.term >= state.value.term)",
    ],
    'a repeated vote counts twice': ['majority(all.peers)', 'rx.skip(1), rx.take(1)'],
    'a heartbeat clears the vote': [
      'if (term > state.value.term) state.save(',
      'state.save(',
    ],
  },
  raft: {
    'an entry of an earlier term is committed by counting': ['termAt(index) === term', 'true'],
    'answers of an earlier term count': ['      rx.filter(({ msg }) => msg.term === term),\n', ''],
    'an answer is sent before it is durable': [
      'rx.forkJoin([state.save(state.value), log.append([])])',
      'rx.of(0)',
    ],
    'a follower commits entries that it has not compared': [
      'Math.min(msg.commit, index)',
      'Math.min(msg.commit, log.lastIndex)',
    ],
    'an append clears the vote': [
      '    follow()\n    heard.next()',
      '    follow()\n    heard.next()\n    state.save({ term, votedFor: null })',
    ],
    'a voter does not compare the logs': [' && isUpToDate', ''],
    'a longer log wins the vote': ['msg.lastTerm === lastTerm', 'true'],
    'a late append cuts off later entries': [
      'if (firstNew >= 0) {\n      log.truncateAfter(prevIndex + firstNew)\n      log.append(entries.slice(firstNew))',
      '{\n      log.truncateAfter(prevIndex)\n      log.append(entries)',
    ],
    'a follower does not compare the previous term': ['termAt(prevIndex) !== prevTerm', 'prevIndex > log.lastIndex'],
    'a candidate does not save its own vote': ['votedFor: mailbox.pid', 'votedFor: null'],
    'a conflicting entry is kept': ['      log.truncateAfter(prevIndex + firstNew)\n', ''],
    'a deposed leader is obeyed': ['    if (msg.term < term) return refuse()\n', ''],
    'a commit needs every node': ['[Math.floor(indexes.length / 2)]', '[indexes.length - 1]'],
  },
  'multi-paxos': {
    'a hole is not filled': [
      'accept(ballot, index, latest ? latest.command : null)',
      '(latest ? accept(ballot, index, latest.command) : [])',
    ],
  },
}

const SCENARIOS = {
  paxos: ['paxosScenario', 'paxos'],
  'two-phase-commit': ['commitScenario', 'twoPhaseCommit'],
  election: ['electionScenario', 'election'],
  'multi-paxos': ['multiPaxosScenario', 'multiPaxos'],
  raft: ['raftScenario', 'raft'],
} as const

/** Returns the scenario of an example, with a bug if one is named. Run it from the root folder. */
export async function consensusScenario(example: Example, bug?: string): Promise<Scenario> {
  const [scenario] = SCENARIOS[example]
  const file = example === 'raft' ? 'raft-scenario' : 'scenarios'
  return (await importExample(file))[scenario](await plantedExample(example, bug))
}

/** Returns the protocol of an example, with a bug if one is named. */
export async function plantedExample(example: Example, bug?: string) {
  const edit = bug === undefined ? undefined : CONSENSUS_BUGS[example][bug]
  return (await importExample(example, edit, bug))[SCENARIOS[example][1]]
}

function importExample(name: string, edit?: Edit, bug = '') {
  const folder = name.startsWith('raft') ? 'examples' : 'examples/consensus'
  let source = readFileSync(`${folder}/${name}.ts`, 'utf8')
  if (edit !== undefined) {
    if (source.split(edit[0]).length !== 2) throw new Error(`${name}.ts has not once: ${edit[0]}`)
    source = source.replace(edit[0], () => edit[1])
  }
  // Below the root, where imports find the packages.
  mkdirSync('.built/consensus', { recursive: true })
  const file = resolve('.built/consensus', `${name} ${bug}`.trim().replaceAll(' ', '-') + '.js')
  // Another test may be importing the same file.
  writeFileSync(`${file}.${process.pid}`, transformSync(`${name}.ts`, source).code)
  renameSync(`${file}.${process.pid}`, file)
  return import(/* @vite-ignore */ pathToFileURL(file).href)
}
