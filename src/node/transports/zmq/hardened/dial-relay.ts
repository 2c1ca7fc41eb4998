/** Connects a hardened node to a listener. */
import { connect } from 'node:net'
import type { ConnectOptions } from '../../../../common/ports/transport.ts'
import type { Endpoint } from '../../../../common/model/endpoint.ts'
import { RELAYED_SOCKET, Relay, type RelayHandler } from './relay.ts'
import { RESERVED_DESCRIPTORS } from '../../net/descriptors.ts'
import { type ZmqTuning, partOverheadBytes } from '../sockets.ts'
import { netAddressOf } from '../../net/net-address.ts'
import { failureOf } from '../../net/socket-end.ts'
import type { SystemError } from '../../../../common/base/system-error.ts'
import { requireDescriptors } from '../../../../common/runtime/free-descriptors.ts'
import { runtime } from '../../../../common/runtime/runtime.ts'

/**
 * Starts connecting through a relay.
 *
 * @returns the relay, and a promise of the connection error, which is undefined on success
 * @throws Error with the code `EMFILE`, or any error of `netAddressOf`
 */
export function dialRelay(
  address: Endpoint,
  options: ConnectOptions,
  tuning: ZmqTuning,
  handler: RelayHandler,
): { readonly relay: Relay; readonly failure: Promise<SystemError | undefined> } {
  requireDescriptors(RESERVED_DESCRIPTORS)
  const socket = connect({ ...netAddressOf(address), ...RELAYED_SOCKET })
  const limits = { maxPartBytes: options.maxPartBytes, overheadBytes: partOverheadBytes(options) }
  const relay = new Relay(socket, limits, tuning, handler)
  const timer = runtime.setTimeout(() => relay.close(0), tuning.connectMs)
  return { relay, failure: failureOf(socket).finally(() => runtime.clearTimeout(timer)) }
}
