/** The limits that a node sets to its binding and its connections. */
import { CONTROL_FRAME_BYTES_MAX } from './protocol/wire/frames.ts'
import type { Limits } from '../common/model/limits.ts'
import type { BindOptions, TransportOptions } from '../common/ports/transport.ts'
import { type HardeningSettings, hardeningOf } from '../common/model/hardening.ts'
import { CHANNELS_MAX, LIBRARY_CHANNELS } from '../common/model/channel.ts'
import { channelOfHello } from './protocol/wire/decode-frame.ts'

/**
 * A part exceeds the message in it by headers, or by a batch of small messages beside it. Peers
 * keep to this number of `docs/appendix/wire.md`, which is also the size of the largest control frame.
 */
const FRAME_OVERHEAD_BYTES = 2 ** 20

type NodeSettings = HardeningSettings & NonNullable<TransportOptions['self']>

/** Returns the limits of what callers send to a node. */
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

/** A limit that the config sets covers the application's channels; the default makes room. */
function exemptChannels({ hardened }: HardeningSettings, limit: number): BindOptions['exempt'] {
  const max = limit * LIBRARY_CHANNELS.length
  if (typeof hardened === 'object') {
    return { max, matches: (frame) => LIBRARY_CHANNELS.includes(channelOfHello(frame) ?? '') }
  }
  // The default has two connections per process.
  const ofApplication = (limit / 2) * CHANNELS_MAX
  return { max: max + ofApplication, matches: (frame) => channelOfHello(frame) !== undefined }
}

/** Returns the limits of what listeners answer: control frames, and never a message. */
export function connectOptionsOf(config: NodeSettings): TransportOptions {
  const self = { cluster: config.cluster, pid: config.pid }
  return { self, maxPartBytes: CONTROL_FRAME_BYTES_MAX, hardening: hardeningOf(config) }
}
