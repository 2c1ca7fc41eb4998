/** The options of `createNode` and `openNode`. */
import type { Admit } from '../common/model/admission.ts'
import type { Environment } from '../common/ports/environment.ts'
import type { Hardening } from '../common/model/hardening.ts'
import type { LimitOptions } from '../common/model/limits.ts'
import type { Probe } from '../common/ports/probe.ts'
import type { Transport } from '../common/ports/transport.ts'
import type { TlsOptions } from '../common/model/tls.ts'

/** Options for `createNode`. Limits that are set here override the config. */
export interface NodeOptions extends LimitOptions {
  /**
   * Lets the node accept and open connections to other machines without keys. Any process that can
   * reach the port can then join the cluster. Default: false.
   */
  readonly insecure?: boolean | undefined
  /**
   * Limits the connections per address, and the memory that each connection can use. Over ZeroMQ,
   * this adds latency and doubles the file descriptors. Default: true if the node is reachable
   * from other machines and uses either keys or TLS.
   */
  readonly hardened?: boolean | Hardening | undefined
  /**
   * The node's secret key, as written by `rx-cluster keygen`. The config lists the matching
   * `publicKey`. Pass either a secret key or a cluster secret, not both.
   */
  readonly secretKey?: string | undefined
  /**
   * The secret that all nodes share, as written by `rx-cluster keygen --shared`. It works with
   * ZeroMQ and with TLS. Anyone who has it can act as any node. To rotate it, pass two secrets,
   * separated by a comma or white space: the node uses the first, and also accepts the second.
   * Default: `$RX_CLUSTER_SECRET`, if the node cannot start without a secret.
   */
  readonly clusterSecret?: string | undefined
  /**
   * The file that holds the secret key. It must not be readable by other users or writable by its
   * group. Default: `$RX_CLUSTER_KEY_FILE`, if no secret is given.
   */
  readonly secretKeyFile?: string | URL | undefined
  /**
   * The file that holds the cluster secret. It must not be readable by other users or writable by
   * its group. Default: `$RX_CLUSTER_SECRET_FILE`, if no secret is given.
   */
  readonly clusterSecretFile?: string | URL | undefined
  /**
   * The certificates for `tls://` endpoints, if the node has no cluster secret. Each field
   * overrides both the config and the matching environment variable, such as
   * `RX_CLUSTER_TLS_CERT_FILE`.
   */
  readonly tls?: TlsOptions | undefined
  /**
   * Decides whether an unknown process may join. It is called when a process that is not a peer
   * asks this node for the member list, as `seeds` does. Default: all such processes are refused.
   *
   *     admit: ({ pid }) => (pid < 100 ? 'add' : 'refuse')
   *
   * The function must be synchronous. It is not called for pids that were removed with
   * `removePeer`. If each node has its own key, setting this option lets processes with unknown
   * keys connect.
   *
   * Such a process can learn this node's pid and incarnation, and the pids of its peers.
   */
  readonly admit?: Admit | undefined
  /** A custom transport. Default: ZeroMQ, TLS or NATS, depending on the scheme of the endpoints. */
  readonly transport?: Transport | undefined
  /** The source of time and random numbers. Default: the system clock and `Math.random`. */
  readonly environment?: Environment | undefined
}

/** Options for `openNode`, which reads neither files nor environment variables. */
export interface OpenNodeOptions extends Omit<
  NodeOptions,
  'secretKeyFile' | 'clusterSecretFile' | 'tls'
> {
  /** The node's transport. Nodes that use the same transport object can share connections. */
  readonly transport: Transport
  /** Observes every envelope that the node sends, receives or gives up on. */
  readonly probe?: Probe | undefined
}
