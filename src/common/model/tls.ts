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
  /** The certificate's unencrypted private key. The file must not be readable by other users. */
  readonly keyFile?: string | undefined
  /**
   * Maps a certificate's URI and DNS names to pids: a pattern with `{pid}` or `{ordinal}`, or a
   * table of names. Default: `urn:rx-cluster:{cluster}:{pid}`.
   */
  readonly identity?: string | Readonly<Record<string, Pid>> | undefined
}

/** The `tls` option of `createNode`. Each field overrides the same field in the config. */
export interface TlsOptions extends Omit<TlsConfig, 'identity'> {
  /**
   * Maps certificate names to pids. In addition to the forms that the config accepts, this can be a
   * function, which is called with each URI and DNS name of a verified certificate. The function
   * returns the pid, or `undefined` if the name does not belong to this cluster.
   */
  readonly identity?: TlsConfig['identity'] | ((name: string) => Pid | undefined)
}

/** The fields of `TlsConfig` that are file paths. */
export const TLS_FILES = ['caFile', 'certFile', 'keyFile'] as const
