/**
 * Pools the NATS connections that `createNode` opens. Nodes with the same settings share one, which
 * closes with the last of them.
 */
import type { NatsConnection } from '@nats-io/transport-node'
import type { NatsAccess } from '../../../common/model/nats.ts'
import type { Transport } from '../../../common/ports/transport.ts'
import type { Broker } from './broker.ts'
import { closeConnection, openConnection } from './open-connection.ts'
import { supervise, transportOver } from './nats-transport.ts'

interface Shared {
  readonly opened: Promise<{ readonly connection: NatsConnection; readonly broker: Broker }>
  users: number
}

const connections = new Map<string, Shared>()

/** Returns the transport of one node. Call `release` once, after that node has closed. */
export async function leaseNats(
  access: NatsAccess,
  warn: (message: string) => void,
): Promise<{ readonly transport: Transport; readonly release: () => void }> {
  const key = JSON.stringify(access)
  const shared = connections.get(key) ?? {
    opened: openConnection(access, warn).then((connection) => ({
      connection,
      broker: supervise(connection, warn),
    })),
    users: 0,
  }
  connections.set(key, shared)
  shared.users++
  const leave = (): boolean => --shared.users === 0 && connections.delete(key)
  const { connection, broker } = await shared.opened.catch((error: unknown) => {
    leave()
    throw error
  })
  return {
    transport: transportOver(broker),
    release: () => {
      if (leave()) void closeConnection(connection)
    },
  }
}
