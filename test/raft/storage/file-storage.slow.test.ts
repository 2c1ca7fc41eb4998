/** The log in a real folder, in processes of its own that are killed. */
import { type Child, type Compiled, compile } from '../../node/transports/child.ts'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { tmpdir } from 'node:os'
import '../../support/refuse-warnings.ts'

/** Opens the log, and writes entries one by one for ever; each event is a line. */
const PREAMBLE = `
import { fileStorage } from './raft/storage/file-storage.js'
import { encodeEntries } from './raft/consensus/log/entries.js'
const print = (...words) => process.stdout.write(words.join(' ') + '\\n')
function run(folder) {
  const storage = fileStorage(folder)
  let index = 0
  const append = () => {
    index++
    const bytes = encodeEntries([{ kind: 1, payload: new Uint8Array(100) }])
    const blocks = [{ term: 1, first: index, count: 1, bytes }]
    const previousTerm = index === 1 ? 0 : 1
    storage.write({ number: index, term: 1, previousTerm, blocks, last: { term: 1, index } })
  }
  storage.open({ group: 'g', pid: 1 }, 1_000_000, {
    opened({ log }) {
      index = log.last.index
      print('opened', index)
      append()
    },
    written(number) {
      print('written', index)
      append()
    },
    fullChanged() {},
    failed({ code }) {
      print('failed', code)
    },
  })
}
`

let compiled: Compiled
let place: string
beforeAll(() => {
  compiled = compile('raft/storage/file-storage.ts', PREAMBLE)
  place = mkdtempSync(join(tmpdir(), 'storage-'))
})
afterAll(() => {
  compiled.remove()
  rmSync(place, { recursive: true })
})

async function kill({ process, ended }: Child): Promise<string> {
  process.kill('SIGKILL')
  return (await ended).output
}

describe('a folder of the disk', () => {
  it('is refused to a second process, and opens at once when the first one is killed', async () => {
    const folder = join(place, 'new')
    const start = (): Child => compiled.run(`run(${JSON.stringify(folder)})`)
    let present = start()
    expect(await present.nextLine()).toBe('opened 0')
    expect(await present.nextLine()).toBe('written 1')
    // A process that is stopped still has its folder.
    present.process.kill('SIGSTOP')
    const second = start()
    expect(await second.nextLine()).toBe('failed STORAGE_LOCKED')
    await second.ended
    for (let restart = 0; restart < 2; restart++) {
      const lines = (await kill(present)).split('\n').slice(0, -1)
      const acknowledged = Number(lines.at(-1)?.split(' ')[1])
      present = start()
      const [, last] = (await present.nextLine()).split(' ')
      expect(Number(last)).toBeGreaterThanOrEqual(acknowledged)
      await present.nextLine()
    }
    await kill(present)
    const locks = readdirSync(folder).filter((file) => file.startsWith('.lock-'))
    expect(locks).toHaveLength(1)
  })
})
