/** The transport of the guide keeps the contract, and carries the guide's program. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, expect, it, onTestFinished, vi } from 'vitest'
import { transportContract } from '../node/transports/contract.ts'
import { removeBlocks, writeBlocks } from './code-blocks.ts'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

const text = readFileSync(absolute('docs/how-to/write-a-transport.md'), 'utf8')
const { file } = writeBlocks(text, 'own-transport')[0]!
const { unixTransport } = await import(/* @vite-ignore */ file)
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
  const program = join(dirname(file), 'unix.mjs')
  const { body } = fencesOf(text).find(({ info }) => info === 'js')!
  writeFileSync(
    program,
    body.replace('./unix-transport.mts', file).replace('ipc:///tmp', `ipc://${folder}`),
  )
  const log = vi.spyOn(console, 'log').mockImplementation(() => undefined)
  onTestFinished(() => log.mockRestore())
  await import(/* @vite-ignore */ program)
  expect(log.mock.calls).toEqual([['hello']])
})
