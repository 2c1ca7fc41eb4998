/** The types of a decoded config: `Config` for the whole cluster, and `NodeConfig` for one node. */
import type { KeyRing } from '../../common/keys/key-ring.ts'
import type { PreSharedKeyOf } from '../../common/keys/pre-shared-keys.ts'
import type { Hardening } from '../../common/model/hardening.ts'
import type { Limits } from '../../common/model/limits.ts'
import type { Peer, Peers } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { NatsConfig } from '../../common/model/nats.ts'
import type { TlsConfig } from '../../common/model/tls.ts'

/** A node that is listed in the config. */
export interface Member extends Peer {
  /** The address that the node listens on. Peers connect to `endpoint`. */
  readonly bind: string
}

/** The validated config of a whole cluster, with all defaults filled in. */
export interface Config extends Limits {
  /** @internal See `BufSize`. */
  readonly isBufSizeSet?: boolean
  /** The name of the cluster. Nodes with different names refuse each other. */
  readonly cluster: string
  readonly members: ReadonlyMap<Pid, Member>
  /** The node's own addresses, if the config lists no members. The node may then have any pid. */
  readonly self?: Omit<Member, 'pid'> | undefined
  /** Present if the config computes its addresses from the pids. */
  readonly addressing?: ComputedAddresses | undefined
  /** Allows nodes to accept and open connections to other machines without keys. */
  readonly insecure: boolean
  readonly hardened?: boolean | Hardening | undefined
  readonly tls?: TlsConfig | undefined
  readonly nats?: NatsConfig | undefined
}

/** Describes how to compute any pid's address: a prefix followed by `startAddress + pid`. */
export interface ComputedAddresses {
  readonly selfHandle: string
  readonly peersHandle: string
  readonly startAddress: number
}

/** The part of a config that applies to one node. */
export interface NodeConfig extends Limits {
  /** @internal See `BufSize`. */
  readonly isBufSizeSet?: boolean
  readonly pid: Pid
  readonly cluster: string
  readonly bind: string
  /** All members except this node. */
  readonly peers: Peers
  readonly addressing?: ComputedAddresses | undefined
  /** All members, so that `addPeer` can add a removed peer by its pid alone. */
  readonly members: ReadonlyMap<Pid, Member>
  readonly insecure: boolean
  readonly hardened?: boolean | Hardening | undefined
  readonly tls?: TlsConfig | undefined
  readonly nats?: NatsConfig | undefined
  /** The keys of the node and its peers. Undefined if the cluster does not use keys. */
  readonly keys?: KeyRing | undefined
  /**
   * @internal The TLS pre-shared keys, set instead of `keys` if a `tls://` node has a cluster
   *   secret.
   */
  readonly preSharedKeyOf?: PreSharedKeyOf | undefined
  /**
   * The fingerprints of the cluster secrets: first the secret in use, then the one that is also
   * accepted during a rotation.
   */
  readonly secretFingerprints?: readonly string[] | undefined
}
