/** Lines, JSON and configs as people save them. */
import { commandHere, directory } from './command.ts'
import { describe, expect, it } from 'vitest'
import { Readable } from 'node:stream'
import { join } from 'node:path'
import { parseExactJson } from '../../src/cli/parse-json.ts'
import { readConfig } from '../../src/node/config/read-config.ts'
import { readLines } from '../../src/raft/backup/read-lines.ts'
import { writeFile } from 'node:fs/promises'

async function linesOf(chunks: Uint8Array[], bytesMax?: number) {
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
        '\uFEFF😀',
      ])
    }
  })

  it('reports an invalid byte and a long line by position, and continues', async () => {
    const chunks = [Buffer.from('a\né\uFFFD'), Buffer.from('\xE9\n123456789\nb\n', 'latin1')]
    expect(await linesOf(chunks, 8)).toEqual([
      'a',
      'line 2, column 3: byte 0xE9 is not valid UTF-8; convert the text to UTF-8',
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
    expect(await linesOf([Buffer.from('\uFEFFa\nb\n', 'utf16le')])).toEqual([
      expect.stringContaining('UTF-16'),
    ])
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

  it('in another encoding is refused with the position, also with CR line ends', async () => {
    await using files = await directory()
    const path = join(files.path, 'a')
    await writeFile(path, '{\r"cluster": "café"}', 'latin1')
    await expect(readConfig(path)).rejects.toThrow(
      'line 2, column 16: byte 0xE9 is not valid UTF-8',
    )
  })
})
