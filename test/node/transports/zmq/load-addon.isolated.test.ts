/** What bundlers make of `import('zeromq')`. */
import { fileURLToPath } from 'node:url'
import { compileFunction } from 'node:vm'
import { build } from 'rolldown'
import { expect, it, vi } from 'vitest'
import { loadAddon } from '../../../../src/node/transports/zmq/load-addon.ts'

vi.mock('zeromq', () => ({ default: { Context: 'of the chunk' } }))

it('finds the addon in a chunk that has only a default export', async () => {
  expect((await loadAddon()).Context).toBe('of the chunk')
})

it('loads the addon in a CommonJS bundle that may not import, as under Jest', async () => {
  const input = fileURLToPath(
    new URL('../../../../src/node/transports/zmq/load-addon.ts', import.meta.url),
  )
  const { output } = await build({
    input,
    external: ['zeromq'],
    output: { format: 'cjs' },
    write: false,
  })
  const bundle = {} as { loadAddon: typeof loadAddon }
  compileFunction(output[0].code, ['exports', '__filename'])(bundle, input)
  expect((await bundle.loadAddon()).Context).toBeTypeOf('function')
})
