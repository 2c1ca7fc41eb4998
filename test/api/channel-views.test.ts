/** `withSelf` and `typed` of a channel belong to the channel's node. */
import { NEVER, firstValueFrom as first, of, switchMap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import * as rx from '../../src/index.ts'
import { fileStorage, openReplica } from '../../src/raft.ts'
import { allowWarnings } from '../support/warnings.ts'
import { COUNTER, openNodes } from './kit.ts'

describe.each<[string, (channel: rx.Mailbox) => rx.Mailbox]>([
  ['withSelf', rx.withSelf],
  ['typed', (channel) => rx.typed(channel, z.any())],
  ['withSelf of typed', (channel) => rx.withSelf(rx.typed(channel, z.any()))],
])('%s of a channel', (_, viewOf) => {
  const save = (mailbox: Pick<rx.Mailbox, 'pid' | 'closed'>, folder: string) =>
    first(rx.durableState(mailbox, folder, 0).pipe(switchMap((one) => one.save(one.value + 1))))

  it("opens a durable file that names no cluster, and refuses another cluster's", async () => {
    const [[node], [stranger]] = await Promise.all([openNodes(1), openNodes(1)])
    const folder = tempFolder()
    await save({ pid: 1, closed: NEVER }, folder)
    expect(await save(viewOf(node.channel('side')), folder)).toBe(2)
    const foreign = save(viewOf(stranger.channel('side')), folder)
    await expect(foreign).rejects.toMatchObject({ code: 'STORAGE_FOREIGN' })
  })

  it('runs a job', async () => {
    allowWarnings(/ignores the channel/)
    const [node] = await openNodes(1)
    expect(await first(rx.onOneNode(viewOf(node.channel('side')), 'job', () => of(7)))).toBe(7)
  })

  it('carries a group on that channel, where a hand-made mailbox meets it', async () => {
    const nodes = await openNodes(2)
    const [one, two] = nodes.map((node) => viewOf(node.channel('side')))
    const options = { group: 'g', members: [1, 2], machine: COUNTER, electionTimeoutMs: 50 }
    const open = (mailbox: rx.Mailbox) =>
      openReplica(mailbox, { ...options, storage: fileStorage(tempFolder()) })
    const replicas = [open(one!), open({ ...two! })]
    expect((await first(replicas[0]!.propose(3))).result).toBe(3)
    await Promise.all(replicas.map((replica) => replica.close()))
  })
})
