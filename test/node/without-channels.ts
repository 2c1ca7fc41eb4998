/** Makes a node look like one of a release without channels. */
import type { Frame, Transport } from '../../src/common/ports/transport.ts'
import { decodeFrame } from '../../src/node/protocol/wire/decode-frame.ts'
import { encodeFrame } from '../../src/node/protocol/wire/encode-frame.ts'
import { FEATURE } from '../../src/node/protocol/wire/features.ts'

function masked(parts: Frame): Frame {
  const frame = decodeFrame(parts)
  if (frame.type !== 'welcome') return parts
  return [encodeFrame({ ...frame, features: frame.features & (FEATURE.channels - 1) })]
}

export function withoutChannels(inner: Transport): Transport {
  return {
    name: 'without channels',
    bind: (endpoint, options, handler) => {
      const binding = inner.bind(endpoint, options, handler)
      return {
        send: (id, frame) => binding.send(id, masked(frame)),
        close: (ms) => binding.close(ms),
      }
    },
    connect: (endpoint, options, handler) =>
      inner.connect(endpoint, options, {
        opened: () => handler.opened(),
        frame: (frame) => handler.frame(masked(frame)),
        closed: (reason, error) => handler.closed(reason, error),
      }),
  }
}
