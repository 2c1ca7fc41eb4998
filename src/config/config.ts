/** The types of a decoded config: of the whole cluster, and of the part for one node. */
import type { KeyRing } from '../keys/key-ring.ts'
import type { PreSharedKeyOf } from '../keys/pre-shared-keys.ts'
import type { Hardening } from '../model/hardening.ts'
import type { Limits } from '../model/limits.ts'
import type { Peer, Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { NatsConfig } from '../model/nats.ts'
import type { TlsConfig } from '../model/tls.ts'

/** A process that the config names. */
export interface Member extends Peer {
  /** Where it binds; its peers connect to `endpoint`. */
  readonly bind: string
}

/** A whole cluster, decoded from any form of the file. Always valid. */
export interface Config extends Limits {
  /** Nodes of different clusters refuse each other. */
  readonly cluster: string
  readonly members: ReadonlyMap<Pid, Member>
  /** The node itself, where the config names no members: any pid may have it. */
  readonly self?: Omit<Member, 'pid'> | undefined
  /** Present in the computed form. */
  readonly addressing?: ComputedAddresses | undefined
  /** Allows nodes to bind and connect beyond this machine without keys. */
  readonly insecure: boolean
  readonly hardened?: boolean | Hardening | undefined
  readonly tls?: TlsConfig | undefined
  readonly nats?: NatsConfig | undefined
}

/** Computes the address of any pid: a handle, followed by `startAddress + pid`. */
export interface ComputedAddresses {
  readonly selfHandle: string
  readonly peersHandle: string
  readonly startAddress: number
}

/** One node's share of a config. */
export interface NodeConfig extends Limits {
  readonly pid: Pid
  readonly cluster: string
  readonly bind: string
  /** All members but this node. */
  readonly peers: Peers
  readonly addressing?: ComputedAddresses | undefined
  /** All members, so that `addPeer` can add a removed peer by its pid alone. */
  readonly members: ReadonlyMap<Pid, Member>
  readonly insecure: boolean
  readonly hardened?: boolean | Hardening | undefined
  readonly tls?: TlsConfig | undefined
  readonly nats?: NatsConfig | undefined
  /** The keys of the node and of its peers; undefined where the cluster has none. */
  readonly keys?: KeyRing | undefined
  /** @internal Replaces `keys` for a `tls://` node that has the cluster secret. */
  readonly preSharedKeyOf?: PreSharedKeyOf | undefined
}
