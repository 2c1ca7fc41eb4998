/** The types of the content of a config file, in any form. */
import type { Hardening } from '../model/hardening.ts'
import type { LimitOptions } from '../model/limits.ts'
import type { Pid } from '../model/pid.ts'
import type { FormerLimits } from '../compat/names.ts'
import type { NatsConfig } from '../model/nats.ts'
import type { TlsConfig } from '../model/tls.ts'

/** What every form of a config may have besides their members. */
export interface CommonConfig extends LimitOptions, FormerLimits {
  /** The location of the JSON schema, for editors; it has no effect. */
  readonly $schema?: string | undefined
  /** Nodes of different clusters refuse each other. Default: `"default"`. */
  readonly cluster?: string | undefined
  /** Allows nodes to bind and connect beyond this machine without keys. Default: false. */
  readonly insecure?: boolean | undefined
  /**
   * Bounds what libzmq cannot: the connections of an address, the parts of a frame, unread frames.
   * All bytes then pass the event loop, which costs latency and descriptors. Default: true for a
   * node with keys that other machines can reach.
   */
  readonly hardened?: boolean | Hardening | undefined
  /** The certificates for `tls://` endpoints. Paths are relative to the config file. */
  readonly tls?: TlsConfig | undefined
  /** The servers for `nats://` endpoints. Paths are relative to the config file. */
  readonly nats?: NatsConfig | undefined
}

/** A process of the cluster, in a list of all. */
export interface MemberConfig {
  readonly pid: Pid
  /** Where its peers connect: `tcp://host:port`, `tls://…`, `nats://…`, `ipc://…` or `inproc://…`. */
  readonly endpoint: string
  /** Where it binds; `tcp://*:7000` is every address of the machine. Default: `endpoint`. */
  readonly bind?: string | undefined
  /**
   * Its public key, as `rx-cluster keygen` prints it; several while it is rotated. Either every
   * process has one, or none.
   */
  readonly publicKey?: string | readonly string[] | undefined
  /** Marks a client that is usually absent: see `Peer.occasional`. Default: false. */
  readonly occasional?: boolean | undefined
}

/** A config that lists every process with its endpoint. */
export interface ListConfig extends CommonConfig {
  /** At least one; each pid and each endpoint once. */
  readonly peers: readonly MemberConfig[]
}

/** A config whose addresses follow from the pids: a handle, and behind it `startAddress + pid`. */
export interface ComputedConfig extends CommonConfig {
  /** Where a node binds, up to the number: `tcp://*:`. */
  readonly selfHandle: string
  /** The pids of the cluster, between commas: `1,2,3`. A file may also have an array. */
  readonly peersPid: string
  /** Where its peers connect, up to the number: `tcp://127.0.0.1:`. */
  readonly peersHandle: string
  /** The number of pid 0. */
  readonly startAddress: number
}

/** A config of one node, which learns its peers while it runs: from a discovery, or `addPeer`. */
export interface SelfConfig extends CommonConfig {
  /** Where its peers connect: `tcp://host:port`, `tls://…`, `nats://…`, `ipc://…` or `inproc://…`. */
  readonly endpoint: string
  /** Where it binds; `tcp://*:7000` is every address of the machine. Default: `endpoint`. */
  readonly bind?: string | undefined
  /** Its public keys, while they are rotated. Default: the one of its secret key. */
  readonly publicKey?: string | readonly string[] | undefined
}

/** The content of a config file, in any form. */
export type ConfigInput = ListConfig | ComputedConfig | SelfConfig
