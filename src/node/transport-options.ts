/** Derives the transport's limits for incoming and outgoing connections from a node's config. */
import { CONTROL_FRAME_BYTES_MAX } from './protocol/wire/frames.ts'
import type { Limits } from '../common/model/limits.ts'
import type { BindOptions, TransportOptions } from '../common/ports/transport.ts'
import { type HardeningSettings, hardeningOf } from '../common/model/hardening.ts'
import { CHANNELS_MAX, LIBRARY_CHANNELS } from '../common/model/channel.ts'
import { channelOfHello } from './protocol/wire/decode-frame.ts'

/**
 * How much a frame part may exceed `maxMessageBytes`, to fit headers or small messages batched with
 * a large one. Peers rely on this value, which `docs/appendix/wire.md` specifies. It equals the
 * size of the largest control frame.
 */
const FRAME_OVERHEAD_BYTES = 2 ** 20

type NodeSettings = HardeningSettings & NonNullable<TransportOptions['self']>

/** Returns the transport options for listening, which limit what connecting peers may send. */
export function bindOptionsOf(config: NodeSettings & Pick<Limits, 'maxMessageBytes'>): BindOptions {
  const maxPartBytes = config.maxMessageBytes + FRAME_OVERHEAD_BYTES
  const hardening = hardeningOf(config)
  const self = { cluster: config.cluster, pid: config.pid }
  if (hardening === undefined) return { self, maxPartBytes, hardening }
  return {
    self,
    maxPartBytes,
    hardening,
    exempt: exemptChannels(config, hardening.maxConnectionsPerAddress),
  }
}

/**
 * Selects the channel connections that are exempt from the per-address connection limit. The
 * library's channels always are. The application's channels are exempt only if the limit is the
 * default.
 */
function exemptChannels({ hardened }: HardeningSettings, limit: number): BindOptions['exempt'] {
  const max = limit * LIBRARY_CHANNELS.length
  if (typeof hardened === 'object') {
    return { max, matches: (frame) => LIBRARY_CHANNELS.includes(channelOfHello(frame) ?? '') }
  }
  // Halve the limit to get the number of processes: the default allows two connections for each.
  const ofApplication = (limit / 2) * CHANNELS_MAX
  return { max: max + ofApplication, matches: (frame) => channelOfHello(frame) !== undefined }
}

/**
 * Returns the transport options for outgoing connections. Their size limit is that of a control
 * frame, because the listening side never sends messages on them.
 */
export function connectOptionsOf(config: NodeSettings): TransportOptions {
  const self = { cluster: config.cluster, pid: config.pid }
  return { self, maxPartBytes: CONTROL_FRAME_BYTES_MAX, hardening: hardeningOf(config) }
}
