/** Checks that no process listens at an ipc path, because libzmq would replace its socket file. */
import { connect } from 'node:net'
import { stat } from 'node:fs/promises'
import { statSync, unlinkSync } from 'node:fs'
import { systemError } from '../../../common/base/system-error.ts'

/**
 * Checks that a socket may be bound at `path`.
 *
 * libzmq deletes whatever is at the path before it binds. That would steal a running process's
 * traffic, or destroy a regular file, so this function tries to connect first. The socket file of a
 * killed process refuses connections, so it may be replaced. Two processes that bind at the same
 * instant can still both pass.
 *
 * @throws Error with the code `EADDRINUSE` if a process is listening, `EEXIST` for another kind of
 *   file
 */
export async function requireFreePath(path: string): Promise<void> {
  // Skip an abstract socket (`@name`). It has no file, and the system itself refuses a second bind.
  if (path.startsWith('@')) return
  const stats = await stat(path).catch(() => undefined)
  if (stats === undefined) return
  if (!stats.isSocket()) throw systemError('EEXIST', `${path} is a file, not a socket`)
  if (await hasListener(path)) {
    throw systemError('EADDRINUSE', `another process is listening at ${path}`)
  }
}

/**
 * Remembers the socket file that was just bound, because libzmq never removes it.
 *
 * @returns a function that removes the file, unless another one has replaced it. Call it before the
 *   socket is closed, because another process may bind the path afterwards.
 */
export function claimPath(path: string): () => void {
  const boundInode = inode(path)
  return () => {
    try {
      if (boundInode !== undefined && inode(path) === boundInode) unlinkSync(path)
    } catch {
      // Ignore the error, because the next bind replaces a leftover file.
    }
  }
}

function inode(path: string): bigint | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino
}

function hasListener(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ path })
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', (error: NodeJS.ErrnoException) => {
      // Any other error, such as a full backlog, means that something is listening.
      resolve(error.code !== 'ECONNREFUSED' && error.code !== 'ENOENT')
    })
  })
}
