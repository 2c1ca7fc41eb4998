/** Validates a membership change before any of it reaches the log. */
import { A_PID, AN_OBJECT, A_STRING, type Rule } from '../../../common/model/check-arguments.ts'
import { MEMBERS_MAX, TEXT_MAX } from '../../consensus/raft/packet.ts'
import { type Membership, replicasOf } from '../../consensus/raft/membership.ts'
import type { Peer, Peers } from '../../../common/model/peer.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { MemberChange } from '../replica.ts'
import type { MembershipChange } from '../../consensus/raft/raft-message.ts'
import { describeValue } from '../../../common/base/describe-value.ts'
import { endpointError } from '../../../common/model/endpoint.ts'
import { publicKeyProblems } from '../../../common/keys/peer-keys.ts'

/**
 * The rule for an endpoint. It forbids control characters, because the log separates the endpoint
 * from the keys with line breaks.
 */
const AN_ENDPOINT: Rule = {
  expected: `an endpoint of up to ${TEXT_MAX} printable characters`,
  accepts: (value) =>
    A_STRING.accepts(value) &&
    (value as string).length <= TEXT_MAX &&
    !/[\p{Cc}\p{Surrogate}]/u.test(value as string),
}
const A_PEER: Rule = { ...AN_OBJECT, expected: '{ pid, endpoint }' }

/**
 * Validates the types in a change, and returns a copy of it. This step needs no leader.
 *
 * @throws ClusterError `CHANGE_INVALID` with all the problems that it found
 */
export function readChange({ add = [], remove = [], replace = [] }: MemberChange): MemberChange {
  const issues: string[] = []
  const check = (path: string, value: unknown, { expected, accepts, advice }: Rule): boolean => {
    if (accepts(value)) return true
    issues.push(
      `${path}: expected ${expected}, got ${describeValue(value)}${advice?.(value) ?? ''}`,
    )
    return false
  }
  if (add.length + remove.length + replace.length > MEMBERS_MAX) {
    throw invalidChange([`the change lists more than ${MEMBERS_MAX} members`])
  }
  for (const [name, pids] of Object.entries({ remove, replace })) {
    for (const [at, pid] of pids.entries()) check(`${name}[${at}]`, pid, A_PID)
  }
  for (const [at, peer] of add.entries()) {
    if (!check(`add[${at}]`, peer, A_PEER)) continue
    check(`add[${at}].pid`, peer.pid, A_PID)
    check(`add[${at}].endpoint`, peer.endpoint, AN_ENDPOINT)
    const problems = peer.publicKey === undefined ? [] : publicKeyProblems(peer.publicKey)
    for (const { problem } of problems) issues.push(`add[${at}].publicKey: ${problem}`)
  }
  if (issues.length > 0) throw invalidChange(issues)
  const peers = add.map((peer) => ({ ...plainPeer(peer), occasional: peer.occasional }))
  return { add: peers, remove: [...remove], replace: [...replace] }
}

/**
 * Validates a change against the membership, and returns it in the form that is sent to the leader.
 *
 * @param peers the node's peers, whose public keys a new replica must not reuse
 * @throws ClusterError `CHANGE_INVALID` with every problem
 */
export function checkChange(
  { add = [], remove = [], replace = [] }: MemberChange,
  membership: Membership,
  peers: Peers,
): MembershipChange {
  const members = replicasOf(membership)
  const issues: string[] = []
  const named = [...add.map(({ pid }) => pid), ...remove, ...replace]
  if (named.length === 0) issues.push('the change lists no members')
  for (const pid of new Set(named.filter((one, index) => named.indexOf(one) !== index))) {
    issues.push(`node ${pid} is listed twice`)
  }
  for (const pid of [...remove, ...replace]) {
    if (!members.includes(pid))
      issues.push(`node ${pid} is not a member (the members are ${members.join(', ')})`)
  }
  const left = membership.voters.filter((pid) => !remove.includes(pid) && !replace.includes(pid))
  if (left.length === 0) issues.push('none of the remaining members would have a copy of the log')
  const others = new Map([...peers, ...membership.addresses])
  for (const peer of add) issues.push(...problemsOf(peer, others))
  for (const { pid, occasional = peers.get(pid)?.occasional } of add) {
    if (occasional) issues.push(`node ${pid} is an occasional client, so it cannot be a member`)
  }
  if (new Set([...members, ...named]).size > MEMBERS_MAX) {
    issues.push(`a group can have at most ${MEMBERS_MAX} members`)
  }
  if (issues.length > 0) throw invalidChange(issues)
  const disks = replace.map((pid) => {
    return { pid, ...(membership.identities.get(pid) ?? { replicaId: 0, incarnation: 0 }) }
  })
  return { add: add.map(plainPeer), remove, replace: disks }
}

function problemsOf({ pid, endpoint, publicKey }: Peer, others: Peers): readonly string[] {
  const error = endpointError(endpoint, 'connect')
  const issues =
    error === undefined ? [] : [`node ${pid}: expected ${error.expected}, got ${error.got}`]
  const keys = keysOf(publicKey)
  for (const other of others.values()) {
    if (other.pid === pid) continue
    if (keysOf(other.publicKey).some((key) => keys.includes(key))) {
      issues.push(`node ${pid} has the same public key as node ${other.pid}`)
    }
  }
  const hasKeys = [...others.values()].some((other) => other.publicKey !== undefined)
  if (hasKeys && keys.length === 0)
    issues.push(`node ${pid} needs a publicKey, because all other peers have one`)
  return issues
}

function keysOf(publicKey: Peer['publicKey']): readonly string[] {
  return publicKey === undefined ? [] : [publicKey].flat()
}

/**
 * Copies a peer, omitting an undefined `publicKey`. Otherwise two equal changes could compare as
 * different after one was sent in a message.
 */
function plainPeer({ pid, endpoint, publicKey }: Peer): Peer {
  if (publicKey === undefined) return { pid, endpoint }
  return { pid, endpoint, publicKey: typeof publicKey === 'string' ? publicKey : [...publicKey] }
}

function invalidChange(issues: readonly string[]): ClusterError {
  const message = `the membership was not changed: ${issues.join('; ')}`
  return new ClusterError('CHANGE_INVALID', message, { issues })
}
