/** Creates the private local endpoint on which a relay listens for its DEALER. */
import { once } from 'node:events'
import { mkdtempSync, rmdirSync } from 'node:fs'
import type { AddressInfo, Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The longest path of a Unix socket on macOS, which allows less than Linux. */
const PATH_BYTES_MAX = 103
const PREFIX = 'rx-cluster-'
/**
 * A template of the path after the prefix (the folder's random part, and the socket's name), used
 * to check the length.
 */
const REST = 'XXXXXX/s'

/**
 * Listens on a Unix socket in a private folder. If no such folder can be created, it falls back to
 * loopback TCP, which costs more CPU time.
 *
 * @throws Error of the system, such as `EMFILE`
 */
export async function listenPrivately(server: Server): Promise<PrivateEndpoint> {
  const folder = privateFolder()
  if (folder !== undefined) {
    const path = join(folder, 's')
    const remove = (): void => removeFolder(folder)
    try {
      await once(server.listen({ path, exclusive: true }), 'listening')
      return { endpoint: `ipc://${path}`, remove }
    } catch {
      // Fall back to TCP, because some file systems do not support sockets. Any other error will
      // recur below.
      remove()
    }
  }
  await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening')
  return { endpoint: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

/** A local endpoint for libzmq to connect to. */
export interface PrivateEndpoint {
  readonly endpoint: string
  /** Removes the folder of a Unix socket. Close the server first, which removes the socket. */
  readonly remove?: () => void
}

/**
 * Creates a private temporary folder, or returns undefined. It is synchronous, because hashing or a
 * slow disk can block the thread pool for many seconds.
 */
function privateFolder(): string | undefined {
  const prefix = join(tmpdir(), PREFIX)
  const isTooLong = Buffer.byteLength(prefix + REST) > PATH_BYTES_MAX
  if (process.platform === 'win32' || isTooLong) return undefined
  try {
    return mkdtempSync(prefix)
  } catch {
    // Let the caller fall back to TCP, because the file system may be read-only or full.
    return undefined
  }
}

/** Removes a folder synchronously, so that nothing is left behind if the process exits next. */
function removeFolder(folder: string): void {
  try {
    rmdirSync(folder)
  } catch {
    // Ignore the error, because a leftover empty folder is harmless.
  }
}
