/** Fenced lock: a writer that was stopped for too long is refused by what the lock protects. */
import { type HeldLock, fileStorage, openStore } from 'rx-cluster/raft'
import { createNode } from 'rx-cluster'
import { firstValueFrom } from 'rxjs'
import { join } from 'node:path'
import { localConfig } from '../local-config.ts'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'

/** What the lock protects: a file, a table, a printer. It remembers the latest token. */
class Printer {
  #latest = 0

  print(text: string, { token }: HeldLock): string {
    if (token < this.#latest) return `refused: ${text}`
    this.#latest = token
    return `printed: ${text}`
  }
}

const config = await localConfig('fenced-lock', 1)
const node = await createNode(config, 1)
const storage = fileStorage(await mkdtemp(join(tmpdir(), 'lock-')))
const store = openStore(node, { group: 'locks', members: [1], storage })
const printer = new Printer()

// It releases the lock at once, as a process does that is stopped for longer than `ttlMs`.
const late = await firstValueFrom(store.lock('printer', { ttlMs: 1_000 }))
console.log(printer.print('first page', late))

await store.withLock('printer', async (held) => {
  console.log(printer.print('another document', held))
  console.log(printer.print('second page', late))
})
await node.close()
