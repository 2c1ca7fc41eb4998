/**
 * Finds the reason for which a server has closed a first connection. The client keeps it in its
 * internals, and reports only what follows: a timeout, a broken pipe or a failed TLS handshake.
 */
import type { Protocol } from './client-socket.ts'

/** Runs `connect`, and reveals the internals that it creates before it returns. */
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

/** Returns the reason, if a server gave one. Before TLS, the client leaves it unparsed or quotes it. */
export function serverReason({ lastError, transport }: Protocol, cause: Error): string | undefined {
  const unparsed = `${cause.message}${Buffer.concat(transport?.yields ?? [])}`
  return lastError?.message ?? /-ERR '([\w -]+)'/.exec(unparsed)?.[1]
}
