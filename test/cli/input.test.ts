/** Lines, JSON and configs as people save them. */
import { commandHere, directory } from './command.ts'
import { describe, expect, it } from 'vitest'
import { Readable } from 'node:stream'
import { join } from 'node:path'
import { parseExactJson } from '../../src/cli/parse-json.ts'
import { readConfig } from '../../src/node/config/read-config.ts'
import { readLines } from '../../src/raft/backup/read-lines.ts'
import { writeFile } from 'node:fs/promises'

async function linesOf(chunks: Uint8Array[], bytesMax = 1_000) {
  const lines = []
  for await (const line of readLines(Readable.from(chunks), bytesMax))
    lines.push(line.text ?? line.problem)
  return lines
}

describe('readLines', () => {
  it('splits at LF, CRLF and CR only, wherever the chunks end', async () => {
    const bytes = Buffer.from('\uFEFFé\r\n\na\u2028b\r\r\uFFFD\n\uFEFF😀')
    for (let at = 0; at <= bytes.length; at++) {
      expect(await linesOf([bytes.subarray(0, at), bytes.subarray(at)])).toEqual([
        'é',
        '',
        'a\u2028b',
        '',
        '\uFFFD',
        '😀',
      ])
    }
  })

  it('reports an invalid byte and a long line by line number, and continues', async () => {
    const chunks = [Buffer.from('a\né\uFFFD'), Buffer.from('\xE9\n123456789\nb\n', 'latin1')]
    expect(await linesOf(chunks, 8)).toEqual([
      'a',
      'line 2: this is not UTF-8 text; convert it to UTF-8',
      'line 3: longer than 8 bytes',
      'b',
    ])
  })

  it('reports a long line once, wherever the chunks end', async () => {
    const bytes = Buffer.from('a\r1234567\r\nb\r1234\n\n1234567')
    const tooLong = (line: number) => `line ${line}: longer than 2 bytes`
    for (let size = 1; size <= bytes.length; size++) {
      const chunks = Array.from(bytes, (_, at) => bytes.subarray(at * size, (at + 1) * size))
      expect(await linesOf(chunks, 2)).toEqual(['a', tooLong(2), 'b', tooLong(4), '', tooLong(6)])
    }
  })

  it('yields no line of UTF-16', async () => {
    const bytes = Buffer.from('\uFEFFa\nb\n', 'utf16le')
    for (const input of [bytes, bytes.subarray(2)]) {
      expect(await linesOf([input])).toEqual([1, 2, 3].map((line) => expect.stringMatching(`^line ${line}: .*not UTF-8 text`)))
    }
  })
})

describe('parseExactJson', () => {
  it.each(['9007199254740993', '{"a\\\\":[-1234567890123456789]}', '9223372036854775808', '1e999'])(
    'refuses %s',
    (text) => {
      expect(() => parseExactJson(text)).toThrow(/would be rounded.*\$bigint/)
    },
  )

  it.each([
    '[9007199254740991,-0]',
    '"\\"1234567890123456789"',
    '0.1234567890123456789',
    JSON.stringify([2 ** 60, 1e20, 1e300]),
  ])('accepts %s', (text) => {
    expect(parseExactJson(text)).toEqual(JSON.parse(text))
  })
})

describe('a config', () => {
  it('with a byte order mark can be extended, near the ports that it has', async () => {
    const peers = [1, 2].map((pid) => ({ pid, endpoint: `tcp://127.0.0.1:${22_010 + pid}` }))
    await using files = await directory({ a: `\uFEFF${JSON.stringify({ peers })}` })
    const path = join(files.path, 'a')
    const keygen = await commandHere('keygen', '--cluster', path, '--dir', files.path)
    expect(JSON.parse(keygen.out).peers).toMatchObject(peers)
    await commandHere('init', path, '--add', '--hosts', '127.0.0.1', '127.0.0.2')
    const { members } = await readConfig(path)
    expect([3, 4].map((pid) => members.get(pid)?.endpoint)).toEqual([
      'tcp://127.0.0.1:22013',
      'tcp://127.0.0.2:22011',
    ])
  })

  it.each(['latin1', 'utf16le'] as const)('in %s is refused as not UTF-8', async (encoding) => {
    await using files = await directory()
    const path = join(files.path, 'a')
    await writeFile(path, `${encoding === 'latin1' ? '' : '\uFEFF'}{"cluster": "café"}`, encoding)
    await expect(readConfig(path)).rejects.toThrow('is not JSON: this is not UTF-8 text')
  })

  it('with 60,000 duplicate keys gets a short error', async () => {
    await using files = await directory({ a: `{${Array(60_000).fill('"bufSize":1').join(',\n')}}` })
    const error = await readConfig(join(files.path, 'a')).catch((thrown) => thrown)
    expect([error.code, error.issues.length]).toEqual(['CONFIG_INVALID', 10])
    expect(error.issues[0]).toMatch(/^line 2, column 1: .*"bufSize" again \(first seen at line 1, column 2\)$/)
  })
})

it('a command refuses an argument that contains U+FFFD', async () => {
  const { code, err } = await commandHere('check', 'caf\uFFFD.json')
  expect([code, err]).toEqual([2, expect.stringContaining('argument 2 is not UTF-8 text')])
})
