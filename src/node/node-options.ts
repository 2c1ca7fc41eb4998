/** The options of `createNode` and `openNode`. */
import type { Admit } from '../model/admission.ts'
import type { Environment } from '../ports/environment.ts'
import type { Hardening } from '../model/hardening.ts'
import type { LimitOptions } from '../model/limits.ts'
import type { Probe } from '../ports/probe.ts'
import type { Transport } from '../ports/transport.ts'
import type { FormerLimits } from '../compat/names.ts'
import type { TlsOptions } from '../model/tls.ts'

/**
 * Options of `createNode`: limits that override those of the config, the secret of the node, and
 * its ports.
 */
export interface NodeOptions extends LimitOptions, FormerLimits {
  /**
   * Lets the node bind and connect beyond this machine without keys: any process that reaches the
   * port can join the cluster. Default: false.
   */
  readonly insecure?: boolean | undefined
  /**
   * Bounds what libzmq cannot: the connections of an address, the parts of a frame, unread frames.
   * All bytes then pass the event loop, which costs latency and descriptors. Default: true for a
   * node with keys that other machines can reach.
   */
  readonly hardened?: boolean | Hardening | undefined
  /**
   * The secret key of the node, as `rx-cluster keygen` writes it; the config has its `publicKey`.
   * A node takes one of the secrets only.
   */
  readonly secretKey?: string | undefined
  /**
   * The secret of the cluster, as `rx-cluster keygen --shared` writes it: the keys of all pids are
   * derived from it, and any holder can be any pid.
   */
  readonly clusterSecret?: string | undefined
  /**
   * The file that holds the secret key. Others may not read it, and the group may not write it.
   * Default: that of the variable RX_CLUSTER_KEY_FILE, where no secret is given.
   */
  readonly secretKeyFile?: string | URL | undefined
  /**
   * The file that holds the secret of the cluster, with the same permissions. Default: that of the
   * variable RX_CLUSTER_SECRET_FILE, where no secret is given.
   */
  readonly clusterSecretFile?: string | URL | undefined
  /**
   * The certificates for `tls://` endpoints. Each field overrides its variable, such as
   * RX_CLUSTER_TLS_CERT_FILE, which overrides the config.
   */
  readonly tls?: TlsOptions | undefined
  /**
   * Decides about each process that asks this node for the members, with `askMembers`, and is no
   * peer. Default: all are refused.
   *
   *     admit: ({ pid }) => (pid < 100 ? 'add' : 'refuse')
   *
   * It must answer at once, and is not called for what `removePeer` has removed. With a key per
   * node, processes with any key can connect while there is this option.
   */
  readonly admit?: Admit | undefined
  /** Moves the frames of the node. Default: TLS for `tls://` endpoints, otherwise ZeroMQ. */
  readonly transport?: Transport | undefined
  /** Time and random numbers. Default: those of the system. */
  readonly environment?: Environment | undefined
}

/** Options of `openNode`, which reads no files and no variables. */
export interface OpenNodeOptions extends Omit<
  NodeOptions,
  'secretKeyFile' | 'clusterSecretFile' | 'tls'
> {
  /** Moves the frames of the node. Nodes of one process that share it share their links. */
  readonly transport: Transport
  /** Is called for every envelope that the node sends, gives up and receives. */
  readonly probe?: Probe | undefined
}
