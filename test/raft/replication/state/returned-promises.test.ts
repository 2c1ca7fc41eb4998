/** An `apply` that is not declared `async`, but returns a promise. Simulations refuse promises, so the nodes are real. */
import { expect, it } from 'vitest'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import type { ClusterNode } from '../../../../src/index.ts'
import { fileStorage, openReplica, recoverReplica } from '../../../../src/raft.ts'
import { collectWarnings, openNodes, until } from '../../../api/kit.ts'

const APPLIED_BUT_FAILED = {
  code: 'COMMAND_FAILED',
  message: expect.stringContaining('the command was applied, but apply of "list" returned a promise'),
}
const REJECTED = expect.stringMatching(/promise for entry \d+ was rejected \(no database\)/)

const machine = {
  initial: (): string[] => [],
  apply(items: string[], item: string): unknown {
    const length = items.push(item)
    if (item === 'rejects') return Promise.reject(new Error('no database'))
    return item === 'resolves' ? Promise.resolve(length) : length
  },
}

function open(node: ClusterNode, folder: string, members = [1]) {
  const electionTimeoutMs = members.length === 1 ? 50 : 300
  return openReplica(node, { group: 'list', members, electionTimeoutMs, storage: fileStorage(folder), machine })
}
const itemsOf = async (replica: ReturnType<typeof open>) => await replica.read((items) => [...items])
const propose = async (replica: ReturnType<typeof open>, item: string) => await replica.propose(item)

it('counts the command as applied, and fails only its propose', async () => {
  const [node] = await openNodes(1)
  const replica = open(node, tempFolder())
  const applied: string[] = []
  replica.applied.subscribe(({ command }) => applied.push(command))
  await expect(propose(replica, 'resolves')).rejects.toMatchObject(APPLIED_BUT_FAILED)
  expect(await replica.propose('a')).toMatchObject({ result: 2 })
  expect(applied).toEqual(['resolves', 'a'])
})

it('takes and loads a snapshot whose session remembers such a command', { tags: 'slow' }, async () => {
  const [node] = await openNodes(1)
  const folder = tempFolder()
  const replica = open(node, folder)
  await expect(propose(replica, 'resolves')).rejects.toMatchObject(APPLIED_BUT_FAILED)
  await replica.snapshot()
  await replica.close()
  expect(await itemsOf(open(node, folder))).toEqual(['resolves'])
})

it('warns of a rejection on each replica, and goes on', { tags: 'slow' }, async () => {
  const nodes = await openNodes(3)
  const warnings = collectWarnings()
  const rejections = () => warnings.filter((text) => text.includes('promise'))
  const replicas = nodes.map((node) => open(node, tempFolder(), [1, 2, 3]))
  await expect(propose(replicas[1]!, 'rejects')).rejects.toMatchObject(APPLIED_BUT_FAILED)
  await replicas[0]!.propose('a')
  for (const replica of replicas) expect(await itemsOf(replica)).toEqual(['rejects', 'a'])
  await until(() => rejections().length >= 3)
  expect(rejections()).toEqual([REJECTED, REJECTED, REJECTED])
})

it('warns of a rejection in the entries that a recovered group replays', { tags: 'slow' }, async () => {
  const [node] = await openNodes(1)
  const warnings = collectWarnings()
  const [folder, to] = [tempFolder(), `${tempFolder()}/recovered`]
  const replica = open(node, folder)
  await expect(propose(replica, 'rejects')).rejects.toMatchObject(APPLIED_BUT_FAILED)
  await replica.close()
  await recoverReplica(folder, { to })
  warnings.length = 0
  const [fresh] = await openNodes(1)
  expect(await itemsOf(open(fresh, `${to}/1`))).toEqual(['rejects'])
  expect(warnings).toContainEqual(REJECTED)
})
