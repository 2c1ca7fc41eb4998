/** The transport of the guide keeps the contract, and carries the guide's program. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it, onTestFinished, vi } from 'vitest'
import { unixTransport } from '../../examples/transport/unix-transport.mts'
import { transportContract } from '../node/transports/contract.ts'
import { removeBlocks, writeBlocks } from './code-blocks.ts'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

const text = readFileSync(absolute('docs/running/write-a-transport.md'), 'utf8')
const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-'))
let count = 0

afterAll(() => {
  removeBlocks('own-transport')
  rmSync(folder, { recursive: true })
})

transportContract(
  "the guide's transport",
  () => unixTransport,
  () => `ipc://${folder}/${++count}`,
)

it("runs the guide's program", async () => {
  const program = fencesOf(text)
    .find(({ info }) => info === 'js')!
    .body.replace('./unix-transport.mts', absolute('examples/transport/unix-transport.mts'))
    .replace('ipc:///tmp', `ipc://${folder}`)
  const { file } = writeBlocks(`\`\`\`ts\n${program}\n\`\`\``, 'own-transport')[0]!
  const log = vi.spyOn(console, 'log').mockImplementation(() => undefined)
  onTestFinished(() => log.mockRestore())
  await import(/* @vite-ignore */ file)
  expect(log.mock.calls).toEqual([['hello']])
})
