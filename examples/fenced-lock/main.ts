/** Fenced lock: a resource refuses a writer that was paused until its lock expired. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNode } from 'rx-cluster'
import { type HeldLock, fileStorage, openStore } from 'rx-cluster/raft'
import { firstValueFrom } from 'rxjs'
import { localConfig } from '../local-config.ts'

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
const folder = await mkdtemp(join(tmpdir(), 'lock-'))
const storage = fileStorage(folder)
const store = openStore(node, { group: 'locks', members: [1], storage })
const printer = new Printer()

// `firstValueFrom` unsubscribes, which releases the lock at once. So `late` stands for a process
// that was stopped for longer than `ttlMs`, and still believes that it has the lock.
const late = await firstValueFrom(store.lock('printer', { ttlMs: 1_000 }))
console.log(printer.print('first page', late))

await store.withLock('printer', async (held) => {
  console.log(printer.print('another document', held))
  console.log(printer.print('second page', late))
})
await node.close()
await rm(folder, { recursive: true })
