/** Helpers for the failure and closing of `node:net` sockets. */
import type { Socket } from 'node:net'
import { type SystemError, systemError } from '../../../common/base/system-error.ts'

/** Resolves when a socket closes, with or without an error. */
export function closeOf(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.once('close', () => resolve()))
}

/** Resolves to why a socket could not connect, or to undefined once it has. */
export function failureOf(socket: Socket): Promise<SystemError | undefined> {
  return new Promise((resolve) => {
    socket.once('connect', () => resolve(undefined))
    socket.on('error', resolve)
    socket.once('close', () => resolve(systemError('ETIMEDOUT', 'the host did not answer')))
  })
}

/**
 * Makes a socket ignore write errors, so that it ends only when reading ends. On a failed write,
 * Node.js would destroy the socket and discard its unread bytes, which may include BYE.
 */
export function ignoreErrors(socket: Socket): Socket {
  const { _write: write, _writev: writev } = socket
  const methods: Pick<Socket, '_write' | '_writev'> = {
    _write: (chunk, encoding, done) => write.call(socket, chunk, encoding, () => done()),
    _writev: (chunks, done) => writev?.call(socket, chunks, () => done()),
  }
  return Object.assign(socket, methods).on('error', () => undefined)
}
