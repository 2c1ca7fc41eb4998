/** The limits that a node sets to its transport; peers read the sizes in `docs/appendix/wire.md`. */
import { CONTROL_FRAME_BYTES_MAX } from '../../src/node/protocol/wire/frames.ts'
import { expect, it } from 'vitest'
import { bindOptionsOf, connectOptionsOf } from '../../src/node/transport-options.ts'
import { readFileSync } from 'node:fs'

const bind = 'tcp://127.0.0.1:1'
const self = { cluster: 'default', pid: 1 }

it('the largest part is what the wire document allows, and holds every control frame', () => {
  const document = readFileSync(new URL('../../docs/appendix/wire.md', import.meta.url), 'utf8')
  const allowed = [...document.matchAll(/`maxMessageBytes`[^.`]* plus (\d+)\sMiB/g)]
  expect(allowed).toHaveLength(2)
  for (const [, mebibytes] of allowed) {
    expect(bindOptionsOf({ ...self, bind, maxMessageBytes: 1_000 }).maxPartBytes).toBe(
      1_000 + Number(mebibytes) * 2 ** 20,
    )
  }
  expect(bindOptionsOf({ ...self, bind, maxMessageBytes: 0 }).maxPartBytes).toBeGreaterThanOrEqual(
    CONTROL_FRAME_BYTES_MAX,
  )
})

it('the largest answer is a control frame', () => {
  expect(connectOptionsOf({ ...self, bind }).maxPartBytes).toBe(CONTROL_FRAME_BYTES_MAX)
})

it.each([
  [{ bind: 'tcp://*:1', keys: {} }, 64],
  [{ bind: 'tcp://10.0.0.1:1', keys: {} }, 64],
  [{ bind: 'tcp://*:1', keys: {}, hardened: false }, undefined],
  [{ bind: 'tcp://*:1' }, undefined],
  [{ bind: 'tls://*:1' }, 64],
  [{ bind, keys: {} }, undefined],
  [{ bind, hardened: true }, 64],
  [{ bind, hardened: true, members: { size: 100 } }, 200],
  [{ bind, hardened: { maxConnectionsPerAddress: 3 } }, 3],
])('a node of %j has this limit of connections per address: %s', (node, max) => {
  const both = [bindOptionsOf({ ...self, ...node, maxMessageBytes: 1 }), connectOptionsOf({ ...self, ...node })]
  expect(both.map(({ hardening }) => hardening?.maxConnectionsPerAddress)).toEqual([max, max])
})
