/** The `explore` scenarios for the consensus examples. Each takes the protocol to test. */
import type { Leadership, Scenario, World } from 'rx-cluster/testing'
import { oneLeaderPerTerm, registerWorkload } from 'rx-cluster/testing'
import * as rx from 'rxjs'
import type { election } from './election.ts'
import type { multiPaxos } from './multi-paxos.ts'
import type { paxos } from './paxos.ts'
import type { twoPhaseCommit } from './two-phase-commit.ts'

const BASE = {
  peers: 3,
  untilMs: 6_000,
  recoveryMs: 3_000,
  envelopeFaults: true,
  staysDown: 1,
}

/** Checks that all outputs of all nodes are the same. */
function checkAgreement(world: World): void {
  world.check('agreement', (trace) =>
    trace.pipe(
      rx.filter((event) => event.type === 'output'),
      rx.map(({ value }) => value),
      rx.distinct(),
      rx.pairwise(),
      rx.map((values) => `both ${values.join(' and ')}`),
    ),
  )
}

/** Six proposals, at random times and nodes. */
export const paxosScenario = (protocol: typeof paxos): Scenario => ({
  ...BASE,
  commands: (random) =>
    [...'abcdef'].map((name) => ({
      atMs: random() * 3_000,
      pid: 1 + Math.floor(random() * 3),
      name,
    })),
  protocol: (node, { disk }, commands) =>
    protocol(node, disk, commands.pipe(rx.map(({ name }) => name))),
  checks: (world, { healedMs, down = [] }) => {
    checkAgreement(world)
    let lastSentMs = 0
    world.trace.subscribe((event) => {
      if (event.type === 'sent' && !down.includes(event.pid)) lastSentMs = event.atMs
    })
    if (healedMs !== undefined) {
      const isQuiet = () => world.nowMs > Math.max(lastSentMs, healedMs) + 1_000
      world.at(healedMs, () => world.eventually('every proposal ends', 20_000, isQuiet))
    }
    world.sometimes('a promise carries a vote', (event) => {
      return event.type === 'received' && Boolean((event.msg as { vote?: object }).vote)
    })
  },
})

/** A register on top of the log, with a client on every node. */
export const multiPaxosScenario = (protocol: typeof multiPaxos): Scenario => ({
  ...BASE,
  timingFaults: true,
  ...registerWorkload({
    protocol: (node, { disk }, calls) => protocol(node, disk, calls),
    appliedOf: (applied) => applied,
  }),
})

/** One transaction, which is begun twice, as by a client that retries. */
export const commitScenario = (protocol: typeof twoPhaseCommit): Scenario => ({
  ...BASE,
  staysDown: 0, // two-phase commit blocks while its coordinator is down
  commands: (random) => [1, 2].map(() => ({ atMs: random() * 2_000, pid: 1, name: 'begin' })),
  protocol: (node, { disk, random }, commands) =>
    protocol(node, disk, { begin: commands, canCommit: () => random() < 0.85 }),
  checks: (world, { healedMs }) => {
    checkAgreement(world)
    const agreed = new Set<number>()
    const informed = new Set<number>()
    let isCommitted = false
    world.trace.subscribe((event) => {
      if (event.type === 'sent' && event.msg === 'yes') agreed.add(event.pid)
      if (event.type !== 'output') return
      informed.add(event.pid)
      if (event.value === 'commit') isCommitted = true
    })
    const allAgreed = () => agreed.size === world.pids.length
    world.always('a commit needs every vote', () => !isCommitted || allAgreed())
    world.sometimes('a commit', () => isCommitted)
    if (healedMs === undefined) return
    const allInformed = () => [...agreed].every((pid) => informed.has(pid))
    // Allow 10 s, because a link that lost a frame while connecting retries only after 5 s.
    world.at(healedMs, () => world.eventually('no node stays blocked', 10_000, allInformed))
  },
})

/** Elections need no commands: timeouts start them. */
export const electionScenario = (protocol: typeof election): Scenario => ({
  ...BASE,
  protocol: (node, { disk }) => protocol(node, disk),
  checks: (world, { healedMs, down = [] }) => {
    let lastLedMs = 0
    world.trace.subscribe((event) => {
      if (event.type !== 'sent' || down.includes(event.pid)) return
      const { type } = event.msg as { type: string }
      if (type === 'lead') lastLedMs = event.atMs
    })
    if (healedMs !== undefined) {
      const hasLeader = () => lastLedMs > healedMs
      world.at(healedMs, () => world.eventually('a node leads', 10_000, hasLeader))
    }
    world.check(
      'one leader per term',
      oneLeaderPerTerm((value) => value as Leadership),
    )
    world.sometimes('a later term has a leader', (event) => {
      return event.type === 'output' && (event.value as Leadership).term > 1
    })
  },
})
