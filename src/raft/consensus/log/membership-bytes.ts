/**
 * The payload of an entry that changes the membership:
 *
 *     per replica: u32 pid | u8 roles | u64 replica id | u64 incarnation | u16 length | address
 *
 * Roles are bit flags: 1 voter, 2 outgoing voter, 4 learner, 8 learner after a joint change, 16
 * voter when a change is done. The replica id and the incarnation are 0 if the disk is unknown. An
 * address is an endpoint and public keys, one per line in UTF-8. It is empty if it comes from the
 * nodes' configs.
 *
 * From version 2 of the state machine on, a last row follows:
 *
 *     0xFFFFFFFF | u8 0 | u64 founding | u64 version | u16 0
 */
import type { Peer } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { getUint64, setUint64 } from './uint64.ts'
import { type Membership, type RecordedIdentity, replicasOf } from '../raft/membership.ts'

const FIXED_BYTES = 23
const VERSION_ROW = 0xff_ff_ff_ff
const ROLES = ['voters', 'outgoing', 'learners', 'learnersNext', 'target'] as const
const ROLES_MAX = 2 ** ROLES.length - 1

/** Encodes a membership as the payload of an entry. */
export function encodeMembership(membership: Membership): Uint8Array {
  const encoder = new TextEncoder()
  const replicas = replicasOf(membership).map((pid) => {
    return { pid, address: encoder.encode(addressText(membership.addresses.get(pid))) }
  })
  const size = replicas.reduce((sum, { address }) => sum + FIXED_BYTES + address.length, 0)
  const { version, founding = 0 } = membership
  const bytes = new Uint8Array(version === undefined ? size : size + FIXED_BYTES)
  const view = new DataView(bytes.buffer)
  let offset = 0
  for (const { pid, address } of replicas) {
    const roles = ROLES.reduce((sum, role, bit) => {
      return membership[role].includes(pid) ? sum + 2 ** bit : sum
    }, 0)
    const { replicaId, incarnation } = membership.identities.get(pid) ?? NO_DISK
    view.setUint32(offset, pid)
    view.setUint8(offset + 4, roles)
    setUint64(view, offset + 5, replicaId)
    setUint64(view, offset + 13, incarnation)
    view.setUint16(offset + 21, address.length)
    bytes.set(address, offset + FIXED_BYTES)
    offset += FIXED_BYTES + address.length
  }
  if (version !== undefined) {
    view.setUint32(offset, VERSION_ROW)
    setUint64(view, offset + 5, founding)
    setUint64(view, offset + 13, version)
  }
  return bytes
}

const NO_DISK: RecordedIdentity = { replicaId: 0, incarnation: 0 }

/** Decodes a membership, or returns undefined if the payload is invalid. */
export function decodeMembership(payload: Uint8Array): Membership | undefined {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length)
  const pids = { voters: [], outgoing: [], learners: [], learnersNext: [], target: [] } as Record<
    (typeof ROLES)[number],
    Pid[]
  >
  const identities = new Map<Pid, RecordedIdentity>()
  const addresses = new Map<Pid, Peer>()
  let previous = -1
  let versioned: Pick<Membership, 'version' | 'founding'> = {}
  for (let offset = 0; offset < payload.length;) {
    if (offset + FIXED_BYTES > payload.length) return undefined
    const pid = view.getUint32(offset)
    const roles = view.getUint8(offset + 4)
    const end = offset + FIXED_BYTES + view.getUint16(offset + 21)
    if (pid === VERSION_ROW) {
      const [founding, version = 0] = [getUint64(view, offset + 5), getUint64(view, offset + 13)]
      if (!founding || version < 2 || roles !== 0 || end !== payload.length) return undefined
      versioned = { version, founding }
      break
    }
    if (pid <= previous || roles === 0 || roles > ROLES_MAX || end > payload.length)
      return undefined
    previous = pid
    for (const [bit, role] of ROLES.entries()) if (roles & (1 << bit)) pids[role].push(pid)
    const [replicaId, incarnation] = [getUint64(view, offset + 5), getUint64(view, offset + 13)]
    if (replicaId === undefined || incarnation === undefined) return undefined
    if (replicaId > 0) identities.set(pid, { replicaId, incarnation })
    const text = new TextDecoder().decode(payload.subarray(offset + FIXED_BYTES, end))
    if (text !== '') addresses.set(pid, peerOf(pid, text))
    offset = end
  }
  return pids.voters.length === 0 ? undefined : { ...pids, identities, addresses, ...versioned }
}

function addressText(peer: Peer | undefined): string {
  if (peer === undefined) return ''
  const { endpoint, publicKey = [] } = peer
  return [endpoint, ...[publicKey].flat()].join('\n')
}

function peerOf(pid: Pid, text: string): Peer {
  const [endpoint = '', ...keys] = text.split('\n')
  const [first] = keys
  if (first === undefined) return { pid, endpoint }
  return { pid, endpoint, publicKey: keys.length === 1 ? first : keys }
}
