/** The largest part of a frame: peers read the number in `docs/wire.md`. */
import { CONTROL_FRAME_BYTES_MAX } from '../../src/protocol/wire/frames.ts'
import { expect, it } from 'vitest'
import { bindOptionsOf } from '../../src/node/transport-options.ts'
import { readFileSync } from 'node:fs'

it('is what the wire document allows, and holds every control frame', () => {
  const document = readFileSync(new URL('../../docs/wire.md', import.meta.url), 'utf8')
  const allowed = [...document.matchAll(/`maxMessageBytes`[^.`]* plus (\d+)\sMiB/g)]
  expect(allowed).toHaveLength(2)
  for (const [, mebibytes] of allowed) {
    expect(bindOptionsOf({ maxMessageBytes: 1_000 }).maxPartBytes).toBe(
      1_000 + Number(mebibytes) * 2 ** 20,
    )
  }
  expect(bindOptionsOf({ maxMessageBytes: 0 }).maxPartBytes).toBeGreaterThanOrEqual(
    CONTROL_FRAME_BYTES_MAX,
  )
})
