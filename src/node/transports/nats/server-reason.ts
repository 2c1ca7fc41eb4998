/**
 * Finds out why a server closed the initial connection. The NATS client keeps the reason in its
 * internals, and reports only the consequence: a timeout, a broken pipe or a failed TLS handshake.
 */
import type { Protocol } from './client-socket.ts'

/**
 * Runs `connect`, and calls `reveal` with the internal `ProtocolHandler` that the client creates
 * synchronously.
 */
export function revealingProtocol<T>(
  client: object,
  connect: () => T,
  reveal: (protocol: Protocol) => void,
): T {
  const prototype: Protocol = Reflect.get(client, 'ProtocolHandler')?.prototype ?? {}
  const { dialLoop } = prototype
  if (dialLoop === undefined) return connect()
  prototype.dialLoop = function (...args) {
    reveal(this)
    return dialLoop.apply(this, args)
  }
  try {
    return connect()
  } finally {
    prototype.dialLoop = dialLoop
  }
}

/**
 * Returns the server's error message, if it sent one. An error sent before the TLS handshake is
 * found in the client's unparsed input, or quoted in `cause`.
 */
export function serverReason({ lastError, transport }: Protocol, cause: Error): string | undefined {
  const unparsed = `${cause.message}${Buffer.concat(transport?.yields ?? [])}`
  return lastError?.message ?? /-ERR '([\w -]+)'/.exec(unparsed)?.[1]
}
