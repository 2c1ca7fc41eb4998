/** The types that describe the contents of a config file, in each supported format. */
import type { Hardening } from '../../common/model/hardening.ts'
import type { LimitOptions } from '../../common/model/limits.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { NatsConfig } from '../../common/model/nats.ts'
import type { TlsConfig } from '../../common/model/tls.ts'

/** The settings that every form of config accepts. */
export interface CommonConfig extends LimitOptions {
  /** The location of the JSON schema, for editors. Nodes ignore it. */
  readonly $schema?: string | undefined
  /**
   * The name of the cluster. Nodes with different names refuse each other. Default: `"default"`.
   */
  readonly cluster?: string | undefined
  /** Allows nodes to accept and open connections to other machines without keys. Default: false. */
  readonly insecure?: boolean | undefined
  /**
   * Limits the connections per address, and the memory that each connection can use. Over ZeroMQ,
   * this adds latency and doubles the file descriptors. Default: true if the node is reachable
   * from other machines and uses either keys or TLS.
   */
  readonly hardened?: boolean | Hardening | undefined
  /** The certificates for `tls://` endpoints. Paths are relative to the config file. */
  readonly tls?: TlsConfig | undefined
  /**
   * The servers for `nats://` endpoints. Paths are relative to the config file.
   *
   * A node reads its credentials and `caFile` again for each connection. A hanging server can
   * prolong a close by 2 s.
   */
  readonly nats?: NatsConfig | undefined
}

/** One entry in the peer list. */
export interface MemberConfig {
  readonly pid: Pid
  /**
   * The address that peers connect to: `tcp://host:port`, `tls://…`, `nats://…`, `ipc://…` or
   * `inproc://…`.
   */
  readonly endpoint: string
  /**
   * The address to listen on. `tcp://*:7000` listens on every IPv4 address. Default: `endpoint`.
   */
  readonly bind?: string | undefined
  /**
   * The peer's public key, as printed by `rx-cluster keygen`, or a list of keys during a rotation.
   * Set it for all peers or for none.
   */
  readonly publicKey?: string | readonly string[] | undefined
  /** Marks a client that is usually absent: see `Peer.occasional`. Default: false. */
  readonly occasional?: boolean | undefined
}

/** A config that lists every process with its endpoint. */
export interface ListConfig extends CommonConfig {
  /** The members, at least one. Pids and endpoints must be unique. */
  readonly peers: readonly MemberConfig[]
}

/** A config that computes each address by appending `startAddress + pid` to a prefix. */
export interface ComputedConfig extends CommonConfig {
  /** The prefix of the address that a node listens on, such as `tcp://*:`. */
  readonly selfHandle: string
  /** The cluster's pids, separated by commas: `1,2,3`. A config file may use an array instead. */
  readonly peersPid: string
  /** The prefix of the addresses that peers connect to, such as `tcp://127.0.0.1:`. */
  readonly peersHandle: string
  /** The number, usually a port, to which each pid is added. */
  readonly startAddress: number
}

/** The config of a single node that gets its peers at runtime from discovery or `addPeer`. */
export interface SelfConfig extends CommonConfig {
  /**
   * The address that peers connect to: `tcp://host:port`, `tls://…`, `nats://…`, `ipc://…` or
   * `inproc://…`.
   */
  readonly endpoint: string
  /**
   * The address to listen on. `tcp://*:7000` listens on every IPv4 address. Default: `endpoint`.
   */
  readonly bind?: string | undefined
  /**
   * The node's public key, or a list of keys during a rotation. Default: derived from its secret
   * key.
   */
  readonly publicKey?: string | readonly string[] | undefined
}

/** The contents of a config file, in any of the supported forms. */
export type ConfigInput = ListConfig | ComputedConfig | SelfConfig
