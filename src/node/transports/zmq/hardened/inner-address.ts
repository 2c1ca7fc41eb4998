/** Where a relay waits for its DEALER. */
import { once } from 'node:events'
import { mkdtempSync, rmdirSync } from 'node:fs'
import type { AddressInfo, Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The longest path of a Unix socket on macOS, which allows less than Linux. */
const PATH_BYTES_MAX = 103
const PREFIX = 'rx-cluster-'
/** What follows the prefix: the random part of the folder, and the socket's name. */
const REST = 'XXXXXX/s'

/**
 * Listens on a Unix socket in a private folder, or on loopback TCP, which takes more system time,
 * if no such folder can be made.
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
      // Some file systems have no sockets. Any other error comes again below.
      remove()
    }
  }
  await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening')
  return { endpoint: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

/** An endpoint for libzmq. */
export interface PrivateEndpoint {
  readonly endpoint: string
  /** Removes the folder of a Unix socket. Close the server first, which removes the socket. */
  readonly remove?: () => void
}

/** Synchronous, because hashing or a slow disk can occupy the thread pool for many seconds. */
function privateFolder(): string | undefined {
  const prefix = join(tmpdir(), PREFIX)
  const isTooLong = Buffer.byteLength(prefix + REST) > PATH_BYTES_MAX
  if (process.platform === 'win32' || isTooLong) return undefined
  try {
    return mkdtempSync(prefix)
  } catch {
    // The file system may be read-only or full.
    return undefined
  }
}

/** Synchronous, so that a process which exits next leaves nothing behind. */
function removeFolder(folder: string): void {
  try {
    rmdirSync(folder)
  } catch {
    // An empty folder that stays is harmless.
  }
}
