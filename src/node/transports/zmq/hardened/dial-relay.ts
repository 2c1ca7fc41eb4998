/** Connects a hardened node to a listener. */
import { connect } from 'node:net'
import type { ConnectOptions } from '../../../../common/ports/transport.ts'
import type { Endpoint } from '../../../../common/model/endpoint.ts'
import { RELAYED_SOCKET, Relay, type RelayHandler } from './relay.ts'
import { RESERVED_DESCRIPTORS } from '../../net/descriptors.ts'
import { type ZmqTuning, partOverheadBytes } from '../sockets.ts'
import { netAddressOf } from '../../net/net-address.ts'
import { requireDescriptors } from '../../../../common/runtime/free-descriptors.ts'
import { runtime } from '../../../../common/runtime/runtime.ts'

/**
 * Begins to connect.
 *
 * @returns the relay, and whether the listener has answered before the relay closed
 * @throws Error with the code `EMFILE`, or those of `netAddressOf`
 */
export function dialRelay(
  address: Endpoint,
  options: ConnectOptions,
  tuning: ZmqTuning,
  handler: RelayHandler,
): { readonly relay: Relay; readonly connected: Promise<boolean> } {
  requireDescriptors(RESERVED_DESCRIPTORS)
  const socket = connect({ ...netAddressOf(address), ...RELAYED_SOCKET })
  const limits = { maxPartBytes: options.maxPartBytes, overheadBytes: partOverheadBytes(options) }
  const relay = new Relay(socket, limits, tuning, handler)
  const timer = runtime.setTimeout(() => relay.close(0), tuning.connectMs)
  const connected = new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true))
    socket.once('close', () => resolve(false))
  })
  return { relay, connected: connected.finally(() => runtime.clearTimeout(timer)) }
}
