/**
 * The interaction scripts of etcd's raft.
 *
 * Every command is run. Compared are `raft-state`, `raft-log`, `status`, and the roles after
 * `stabilize`. The wording and the order of messages are not: this implementation has others. It
 * also has other steps to a new configuration: a new voter is a learner first, and a joint change
 * ends by itself. So of scripts that change it, the voters at their end are compared.
 */
import { MISSING_FIXTURES, type ScriptCase, fixtureFiles, parseScript } from '../fixtures.ts'
import { ScriptGroup, describeLog, isVoterOf } from './script-group.ts'
import { describe, expect, it } from 'vitest'
import { basename } from 'node:path'
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { Progress } from '../../../../src/raft/consensus/raft/progress.ts'
import type { Raft } from '../../../../src/raft/consensus/raft/raft-state.ts'

/** Scripts that cannot agree, and why. */
const EXCLUDED: Readonly<Record<string, string>> = {
  'confchange_disable_validation.txt': 'proposes two changes at once, without the check for that',
  'snapshot_succeed_via_app_resp.txt': 'expects a follower that never ran to be known as inactive',
}

const STATE_OF: Readonly<Record<Raft['role'], string>> = {
  follower: 'StateFollower',
  'pre-candidate': 'StatePreCandidate',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
}
/** The bytes of an entry `prop_1_12`: their limit of messages in flight is one of bytes here. */
const ENTRY_BYTES = 14

function valueIn(args: readonly string[], name: string): number {
  return Number(args.find((arg) => arg.startsWith(`${name}=`))?.slice(name.length + 1))
}

function pidsIn(text: string): readonly Pid[] {
  return (text.match(/\d+/g) ?? []).map(Number)
}

/** Whether a replica sends before its disk has finished, in the present script. */
let isAsync = false

/** Runs one script. Returns what differs. */
function run(cases: readonly ScriptCase[]): readonly string[] {
  let group: ScriptGroup | undefined
  const changesMembers = cases.some(({ command }) => command === 'propose-conf-change')
  const different = cases.flatMap((one) => {
    if (one.command === 'add-nodes') {
      if (group === undefined) group = createGroup(one)
      else
        for (let count = Number(one.args[0]); count > 0; count--) group.add(group.pids.length + 1)
      return []
    }
    if (one.command === 'log-level') return []
    if (group === undefined) throw new Error(`${one.command} before add-nodes`)
    const actual = execute(group, one)
    if (changesMembers) return []
    return actual === undefined || actual === comparable(one)
      ? []
      : [`line ${one.line}, ${one.command}:\n${actual}\ninstead of\n${comparable(one)}`]
  })
  if (!changesMembers || group === undefined) return different
  group.stabilize()
  return differentMembers(group, cases)
}

/** Compares the voters that each replica knows at the end. */
function differentMembers(group: ScriptGroup, cases: readonly ScriptCase[]): readonly string[] {
  const last = new Map<Pid, string>()
  const lines = cases.flatMap(({ expected }) => expected.split('\n'))
  for (const line of lines) {
    const [, pid, voters] = /(\d+) switched to configuration voters=\(([^)]*)\)/.exec(line) ?? []
    if (pid !== undefined) last.set(Number(pid), voters ?? '')
  }
  return [...last].flatMap(([pid, expected]) => {
    const found = group.raft(pid).membership.voters.join(' ')
    return found === expected ? [] : [`${pid} has the voters ${found} instead of ${expected}`]
  })
}

function createGroup({ args }: ScriptCase): ScriptGroup {
  const valueOf = (name: string): string => {
    return args.find((arg) => arg.startsWith(`${name}=`))?.slice(name.length + 1) ?? ''
  }
  const inFlight = Number(valueOf('inflight') || Infinity)
  const tuning = {
    electionTimeoutMs: 3,
    heartbeatMs: 1,
    diskStallMs: Infinity,
    preVote: valueOf('prevote') === 'true',
    checkQuorum: valueOf('checkquorum') === 'true',
    leaseClockDrift: valueOf('read-only') === 'lease-based' ? 0 : undefined,
    inFlightBytesMax: inFlight * ENTRY_BYTES,
  }
  const voters = pidsIn(valueOf('voters'))
  const learners = pidsIn(valueOf('learners'))
  const group = new ScriptGroup({ voters, learners, index: Number(valueOf('index')), tuning })
  // Their replicas vote at once after a restart, although a leader may have a lease.
  for (const pid of group.pids) group.raft(pid).voteAtMs = 0
  isAsync = valueOf('async-storage-writes') === 'true'
  return group
}

/** @returns what is compared; undefined for nothing */
function execute(group: ScriptGroup, one: ScriptCase): string | undefined {
  const { command, args } = one
  const [first = ''] = args
  const pids = args.filter((arg) => !arg.includes('=')).flatMap(pidsIn)
  const dropped = args.filter((arg) => arg.startsWith('drop=')).flatMap(pidsIn)
  const [pid = 0] = pids
  switch (command) {
    case 'campaign':
      group.step(pid, { type: 'campaign' })
      return undefined
    case 'propose':
      group.propose(Number(first), args[1] ?? '')
      return undefined
    case 'process-ready':
      for (const each of pids) {
        if (!isAsync) group.finishWrites(each)
        group.send(each)
      }
      return undefined
    case 'process-append-thread':
      for (const each of pids) group.finishWrites(each)
      return undefined
    case 'process-apply-thread':
      return undefined
    case 'deliver-msgs':
      group.deliver(dropped, true)
      group.deliver(pids)
      return undefined
    case 'stabilize':
      group.stabilize(pids.length === 0 ? undefined : pids)
      return roles(group, comparable(one))
    case 'tick-heartbeat':
      group.wait(pid, 1)
      return undefined
    case 'tick-election':
      group.wait(pid, 3)
      return undefined
    case 'forget-leader': {
      const { leader = 0, role } = group.raft(pid)
      if (role === 'follower') group.step(pid, { type: 'peer-lost', pid: leader })
      return undefined
    }
    case 'report-unreachable':
      group.step(pid, { type: 'peer-lost', pid: pids[1] ?? 0 })
      return undefined
    case 'set-randomized-election-timeout':
      return undefined
    case 'compact':
      group.compact(pid, Number(args[1]))
      return undefined
    case 'transfer-leadership':
      group.step(valueIn(args, 'from'), { type: 'transfer', to: valueIn(args, 'to') })
      return undefined
    case 'propose-conf-change': {
      const pidsTo = (kind: string): readonly Pid[] =>
        [...one.input.join(' ').matchAll(/([vlr])(\d+)/g)].flatMap(([, to, found]) =>
          to === kind ? [Number(found)] : [],
        )
      const add = pidsTo('v').map((added) => ({ pid: added, endpoint: `inproc://${added}` }))
      const change = { add, remove: pidsTo('r'), replace: [] }
      // An empty change ends a joint one, which happens by itself.
      if (add.length + change.remove.length > 0) {
        group.step(pid, { type: 'change', id: one.line, change })
      }
      return undefined
    }
    case 'raft-state':
      return group.pids.map((one) => state(group.raft(one))).join('\n')
    case 'raft-log':
      return describeLog(group.raft(pid)).join('\n')
    case 'status':
      return status(group.raft(pid))
    default:
      throw new Error(`unknown command ${command}`)
  }
}

/** Returns the part of the expected output that is compared. */
function comparable({ command, expected }: ScriptCase): string {
  if (command === 'raft-log') return expected.replaceAll(' EntryNormal', '')
  if (command !== 'stabilize') return expected
  const last = new Map<string, string>()
  let pid = ''
  for (const line of expected.split('\n')) {
    pid = line.match(/^> (\d+) handling/)?.[1] ?? pid
    const role = line.match(/State:(\w+)/)?.[1]
    if (role !== undefined) last.set(pid, role)
  }
  return [...last]
    .map(([one, role]) => `${one}: ${role}`)
    .sort()
    .join('\n')
}

function state(raft: Raft): string {
  const { pid, role, term, leader = 0 } = raft
  const voter = isVoterOf(raft) ? 'Voter' : 'Non-Voter'
  return `${pid}: ${STATE_OF[role]} (${voter}) Term:${term} Lead:${leader}`
}

function status(raft: Raft): string {
  const { log, pid, tuning } = raft
  const own = log.durableIndex
  const rows = [`${pid}: StateReplicate match=${own} next=${own + 1}`]
  for (const [follower, progress] of raft.followers) {
    const isFull = progress.inFlightBytes >= tuning.inFlightBytesMax
    rows.push(`${follower}: ${follow(progress, isFull)}`)
  }
  return rows.sort().join('\n')
}

function follow({ state: phase, match, next, inFlight }: Progress, isFull: boolean): string {
  const name = phase === 'probe' ? 'StateProbe' : 'StateReplicate'
  const sent = inFlight.length === 0 ? '' : ` inflight=${inFlight.length}`
  return `${name} match=${match} next=${next}${isFull ? ' paused' : ''}${sent}${isFull ? '[full]' : ''}`
}

/** Returns the roles of the replicas that `expected` names: those that have changed. */
function roles(group: ScriptGroup, expected: string): string {
  return group.pids
    .filter((pid) => expected.includes(`${pid}: `))
    .map((pid) => `${pid}: ${STATE_OF[group.raft(pid).role]}`)
    .join('\n')
}

describe(`the interaction scripts of etcd's raft${MISSING_FIXTURES}`, () => {
  const files = fixtureFiles('etcd-raft/testdata').filter((file) => {
    return EXCLUDED[basename(file)] === undefined
  })

  it.skipIf(MISSING_FIXTURES !== '')('are 21, and end in the same states', () => {
    const different = files.flatMap((file) => {
      return run(parseScript(file)).map((text) => `${basename(file)}, ${text}`)
    })
    expect(different).toEqual([])
    expect(files).toHaveLength(21)
  })
})
