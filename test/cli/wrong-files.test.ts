/** Large files of another kind are refused by their beginning. A named pipe counts what is read. */
import { execFileSync } from 'node:child_process'
import { createWriteStream, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { describe, expect, it } from 'vitest'
import { tempFolder } from '../../harness/temp-folder.js'
import { readRecording } from '../../src/cli/show/read-recording.ts'
import { parseRecording } from '../../src/node/recording/recording-text.ts'
import { restoreReplica, restoreStore } from '../../src/raft.ts'
import { contentOf, failure, localGroup, unversioned } from '../raft/backup/local-group.ts'
import { IS_WINDOWS } from '../windows.ts'

const MIB = 2 ** 20
const LOG = 'GET /orders 200\n'
const RECORDING = new URL('../compatibility/fixtures/39af106a/recording.jsonl', import.meta.url)

/** Writes `content` to a new named pipe, 64 times by default. `written` counts those that it took. */
function pipeOf(content: Buffer, times = 64): { path: string; written: Promise<number> } {
  const path = join(tempFolder(), 'pipe')
  execFileSync('mkfifo', [path])
  let count = 0
  function* copies(): Generator<Buffer> {
    for (; count < times; count++) yield content
  }
  const ended = Promise.allSettled([pipeline(copies, createWriteStream(path))])
  return { path, written: ended.then(() => count) }
}

const largePipeOf = (text: string) => pipeOf(Buffer.alloc(MIB, text, 'latin1'))

describe('show', { tags: 'slow' }, () => {
  it.for([
    ['a log', LOG, 'line 1: expected {"format":"rx-cluster recording",…}'],
    ['a video', '\0\xe9\n', 'line 1, column 2: byte 0xE9 is not valid UTF-8'],
    ['one line of JSON', '{"a":1},', 'line 1: longer than 16,777,216 bytes'],
  ] as const)('refuses %s after 16 MiB', async ([, text, problem], { skip }) => {
    skip(IS_WINDOWS, 'Windows has no mkfifo')
    const { path, written } = largePipeOf(text)
    await expect(readRecording(path)).rejects.toMatchObject({
      code: 'RECORDING_INVALID',
      issues: [expect.stringContaining(problem)],
    })
    expect(await written).toBeLessThan(18)
  })

  it.each([1, 2])(
    'reads a recording with a BOM and CRLF whose line %i has 17 MiB',
    async (line) => {
      const text = readFileSync(RECORDING, 'utf8')
      const lines = text.split('\n')
      lines[line - 1] += ' '.repeat(17 * MIB)
      const path = join(tempFolder(), 'large.jsonl')
      writeFileSync(path, `\uFEFF${lines.join('\r\n')}`)
      expect(await readRecording(path)).toEqual(parseRecording(text))
    },
  )
})

describe('restoreStore', { tags: 'slow' }, () => {
  it.for([
    ['a log', LOG, 'line 1: expected the header of a backup', 2],
    ['an archive', '\x1f\x8b', 'is compressed', 2],
    ['a file without a line end', '\0', 'line 1: longer than 16,777,216 bytes', 18],
  ] as const)('refuses %s by its beginning', async ([, text, problem, mibMax], { skip }) => {
    skip(IS_WINDOWS, 'Windows has no mkfifo')
    const store = (await localGroup()).store('store')
    const { path, written } = largePipeOf(text)
    await expect(restoreStore(store, path)).rejects.toMatchObject(
      failure('BACKUP_INVALID', problem),
    )
    expect(await written).toBeLessThan(mibMax)
  })

  it('restores a pipe of many chunks that begins with a BOM and blank lines', async ({ skip }) => {
    skip(IS_WINDOWS, 'Windows has no mkfifo')
    const store = (await localGroup()).store('store')
    const value = 'é'.repeat(100_000)
    const { path } = pipeOf(Buffer.from(`\uFEFF\r\n\r\n${unversioned(2, value)}`), 1)
    await restoreStore(store, path)
    expect(await contentOf(store)).toEqual({ 'k/0': value, 'k/1': value })
  })
})

it('restoreReplica refuses a log by its beginning', async ({ skip }) => {
  skip(IS_WINDOWS, 'Windows has no mkfifo')
  const { path, written } = largePipeOf(LOG)
  await expect(restoreReplica(path, { to: tempFolder() })).rejects.toMatchObject(
    failure('BACKUP_INVALID', 'was not written by backupReplica'),
  )
  expect(await written).toBeLessThan(2)
})
