/** Large files of another kind are refused by their beginning, and pipes are read to their end. */
import { execFileSync } from 'node:child_process'
import { createWriteStream, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { describe, expect, it } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { readRecording } from '../../src/cli/show/read-recording.ts'
import { parseRecording } from '../../src/node/recording/recording-text.ts'
import { restoreReplica, restoreStore } from '../../src/raft.ts'
import { contentOf, failure, localGroup, unversioned } from '../raft/backup/local-group.ts'
import { IS_WINDOWS } from '../support/windows.ts'

const MIB = 2 ** 20
const LOG = 'GET /orders 200\n'
const RECORDING = new URL('../compatibility/fixtures/0.11.0/recording.jsonl', import.meta.url)

/** Writes `content` to a new named pipe. `written` rejects if the reader closes it early. */
function pipeOf(content: Buffer): { path: string; written: Promise<void> } {
  const path = join(tempFolder(), 'pipe')
  execFileSync('mkfifo', [path])
  return { path, written: pipeline([content], createWriteStream(path)) }
}

/** Returns a sparse file of 1 TiB, which no test could read to its end. */
function hugeFileOf(text: string): string {
  const path = join(tempFolder(), 'huge')
  writeFileSync(path, Buffer.alloc(MIB, text, 'latin1'))
  truncateSync(path, MIB * MIB)
  return path
}

describe('show', { tags: 'slow' }, () => {
  it.for([
    ['a log', LOG, 'line 1: expected {"format":"rx-cluster recording",…}'],
    ['a video', '\0\xe9\n', 'line 1: this is not UTF-8 text'],
    ['one line of JSON', '{"a":1},', 'line 1: longer than 16,777,216 bytes'],
  ] as const)('refuses %s after 16 MiB', async ([, text, problem], { skip }) => {
    skip(IS_WINDOWS, 'Windows makes no sparse file')
    await expect(readRecording(hugeFileOf(text))).rejects.toMatchObject({
      code: 'RECORDING_INVALID',
      issues: [expect.stringContaining(problem)],
    })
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
    ['a log', LOG, 'line 1: expected the header of a backup'],
    ['an archive', '\x1f\x8b', 'is compressed'],
    ['a file without a line end', '\0', 'line 1: longer than 16,777,216 bytes'],
  ] as const)('refuses %s by its beginning', async ([, text, problem], { skip }) => {
    skip(IS_WINDOWS, 'Windows makes no sparse file')
    const store = (await localGroup()).store('store')
    await expect(restoreStore(store, hugeFileOf(text))).rejects.toMatchObject(
      failure('BACKUP_INVALID', problem),
    )
  })

  it('restores a pipe of many chunks that begins with a BOM and blank lines', async ({ skip }) => {
    skip(IS_WINDOWS, 'Windows has no mkfifo')
    const store = (await localGroup()).store('store')
    const value = 'é'.repeat(100_000)
    const { path } = pipeOf(Buffer.from(`\uFEFF\r\n\r\n${unversioned(2, value)}`))
    await restoreStore(store, path)
    expect(await contentOf(store)).toEqual({ 'k/0': value, 'k/1': value })
  })
})

it('restoreReplica refuses a log by its beginning', async ({ skip }) => {
  skip(IS_WINDOWS, 'Windows makes no sparse file')
  await expect(restoreReplica(hugeFileOf(LOG), { to: tempFolder() })).rejects.toMatchObject(
    failure('BACKUP_INVALID', 'was not written by backupReplica'),
  )
})

it.for<[string, (path: string) => Promise<unknown>, string]>([
  ['show', readRecording, 'RECORDING_INVALID'],
  ['restoreReplica', (path) => restoreReplica(path, { to: tempFolder() }), 'BACKUP_INVALID'],
  [
    'restoreStore',
    async (path) => restoreStore((await localGroup()).store('store'), path),
    'BACKUP_INVALID',
  ],
])(
  '%s does not fail the writer of a pipe that it refuses',
  { tags: 'slow' },
  async ([, read, code], { skip }) => {
    skip(IS_WINDOWS, 'Windows has no mkfifo')
    const { path, written } = pipeOf(Buffer.alloc(18 * MIB, LOG))
    await Promise.all([expect(read(path)).rejects.toMatchObject({ code }), written])
  },
)
