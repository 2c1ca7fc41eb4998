/** The setting `tls`: the certificates of nodes with `tls://` endpoints. */
import type { Pid } from './pid.ts'

/**
 * The PEM files of a node. They are reloaded when they change. In a path, `{pid}` stands for the
 * node's pid and `{ordinal}` for the pid minus 1.
 *
 *     { caFile: 'ca.crt', certFile: 'node-{pid}.crt', keyFile: 'node-{pid}.key' }
 */
export interface TlsConfig {
  /** The CAs that issue the cluster's certificates. The system's CAs are never trusted. */
  readonly caFile?: string | undefined
  /** The node's certificate, followed by any intermediate CAs. */
  readonly certFile?: string | undefined
  /** The certificate's unencrypted private key. Other users may not read the file. */
  readonly keyFile?: string | undefined
  /**
   * Maps a certificate's URI and DNS names to pids: a pattern with `{pid}` or `{ordinal}`, or a
   * table of names. Default: `urn:rx-cluster:{cluster}:{pid}`.
   */
  readonly identity?: string | Readonly<Record<string, Pid>> | undefined
}

/** The option `tls` of `createNode`. Each field overrides that of the config. */
export interface TlsOptions extends Omit<TlsConfig, 'identity'> {
  /**
   * As in the config, or a function that is called with each URI and DNS name of a verified
   * certificate. It returns undefined for a name that is no node of this cluster.
   */
  readonly identity?: TlsConfig['identity'] | ((name: string) => Pid | undefined)
}

/** The fields that name files. */
export const TLS_FILES = ['caFile', 'certFile', 'keyFile'] as const
