/** A reader that follows docs/appendix/formats.md and src/raft/storage/README.md, and uses none of the library's decoders. */
import { expect, it } from 'vitest'
import { list, simGroup } from '../replication/sim-group.ts'
import { crc32 } from 'node:zlib'
import { unpack } from 'msgpackr'

const u64 = (bytes: Buffer, at: number) => Number(bytes.readBigUInt64BE(at))

function* entriesOf(log: Buffer, logId: number) {
  for (let at = 0; log.toString('latin1', at, at + 4) === 'rxl1';) {
    const body = log.subarray(at + 88, at + 88 + log.readUInt32BE(at + 76))
    expect(crc32(log.subarray(at, at + 84), logId)).toBe(log.readUInt32BE(at + 84))
    expect(crc32(body, logId)).toBe(log.readUInt32BE(at + 80))
    for (let next = 0; next < body.length;) {
      const [first, count] = [u64(body, next + 8), body.readUInt32BE(next + 16)]
      next += 24
      for (let index = first; index < first + count; index++) {
        const end = next + 5 + body.readUInt32BE(next)
        yield { index, kind: body[next + 4], payload: body.subarray(next + 5, end) }
        next = end
      }
    }
    at += 8 * Math.ceil((88 + body.length) / 8)
  }
}

function* partsOf(snapshot: Buffer) {
  let at = 32 + snapshot.readUInt32BE(28)
  let checksum = crc32(snapshot.subarray(0, at))
  for (at += 4; snapshot.readUInt32BE(at) > 0; at += 8 + snapshot.readUInt32BE(at)) {
    const part = snapshot.subarray(at + 8, at + 8 + snapshot.readUInt32BE(at))
    checksum = crc32(part, checksum)
    expect(checksum).toBe(snapshot.readUInt32BE(at + 4))
    yield [part[0], unpack(part.subarray(1))]
  }
}

it('a folder can be read as documented', () => {
  simGroup({ options: () => ({ machine: { ...list, version: 2 } }) }, (group, world) => {
    group.add(1, 'a', { b: 1 })
    group.call(1, (replica) => replica.snapshot())
    world.as(1, () => void group.at(1).close())
    world.run(2_000)
    const file = (name: string) => Buffer.from(world.durableFiles(1).get(name) ?? [])
    const identity = JSON.parse(`${file('identity')}`.split('\n')[0] ?? '')
    expect(identity).toMatchObject({ format: 2, committed: { index: 5 } })
    const entries = [...entriesOf(file('log-00000001'), identity.logId)]
    expect(entries.map(({ kind }) => kind)).toEqual([2, 0, 3, 1, 1])
    const row = entries[0]?.payload.subarray(3 * 23) as Buffer
    expect([row.readUInt32BE(0), u64(row, 13)]).toEqual([0xff_ff_ff_ff, 2])
    const name = u64(row, 5) + 3
    const commands = entries
      .slice(3)
      .map(({ payload }) => [u64(payload, 0), u64(payload, 8), unpack(payload.subarray(24))])
    expect(commands).toEqual([
      [name, 1, 'a'],
      [name, 2, { b: 1 }],
    ])
    expect([...partsOf(file('snapshot'))]).toMatchObject([
      [1, { lastUsed: 5 }],
      [2, { items: ['a', { b: 1 }] }],
    ])
  })
})
