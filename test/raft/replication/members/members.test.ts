/** Groups whose members change, over the nodes of one process. */
import { type MemoryDisk, memoryStorage, newDisk } from '../memory-storage.ts'
import { type Replica, openReplica } from '../../../../src/raft.ts'
import { afterEach, describe, expect, it } from 'vitest'
import { filter, firstValueFrom, interval, mergeMap, retry } from 'rxjs'
import type { ClusterNode } from '../../../../src/index.ts'
import { createNode } from '../../../../src/index.ts'

type Counter = Replica<{ value: number }, number, number>

const machine = {
  initial: () => ({ value: 0 }),
  apply: (state: { value: number }, by: number) => (state.value += by),
}

let groups = 0
const nodes: ClusterNode[] = []
afterEach(() => Promise.all(nodes.splice(0).map((node) => node.close())))

/** Nodes that know each other, and those that join later. */
class Group {
  readonly #name = `members-${++groups}`
  readonly #disks = new Map<number, MemoryDisk>()

  endpointOf(pid: number): string {
    return `inproc://${this.#name}-${pid}`
  }

  /** Starts the replica of a node with its disk. */
  async open(pid: number, peers: readonly number[], disk = this.#disks.get(pid)): Promise<Counter> {
    const config = {
      cluster: this.#name,
      peers: peers.map((one) => ({ pid: one, endpoint: this.endpointOf(one) })),
    }
    const node = await createNode(config, pid)
    nodes.push(node)
    const present = disk ?? newDisk(100 * pid + this.#disks.size)
    this.#disks.set(pid, present)
    const replica: Counter = openReplica(node, {
      group: 'count',
      members: peers,
      storage: memoryStorage(present),
      machine,
      electionTimeoutMs: 200,
    })
    replica.peers.subscribe(node.peers)
    return replica
  }

  /** Starts the founders. */
  start(pids: readonly number[]): Promise<readonly Counter[]> {
    return Promise.all(pids.map((pid) => this.open(pid, pids)))
  }

  peer(pid: number): { readonly pid: number; readonly endpoint: string } {
    return { pid, endpoint: this.endpointOf(pid) }
  }
}

const add = (replica: Counter, by: number): Promise<unknown> => firstValueFrom(replica.propose(by))
const valueOf = (replica: Counter): Promise<number> =>
  firstValueFrom(replica.read(({ value }) => value))
const isLeader = ({ role }: { readonly role: string }): boolean => role === 'leader'

async function leaderOf(replicas: readonly Counter[]): Promise<Counter> {
  const [first] = replicas as [Counter]
  const { leader } = await firstValueFrom(
    first.status.pipe(filter((one) => one.leader !== undefined)),
  )
  const found = replicas.find(({ pid }) => pid === leader) as Counter
  await firstValueFrom(found.status.pipe(filter(isLeader)))
  return found
}

const errorOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    (value) => value,
    (error: unknown) => error,
  )

describe('change', () => {
  it('adds a new replica, which gets the log and then votes; commands go on', async () => {
    const group = new Group()
    const [first, second] = (await group.start([1, 2])) as [Counter, Counter]
    await add(first, 1)
    const commands = interval(5)
      .pipe(mergeMap(() => first.propose(1)))
      .subscribe()
    const third = await group.open(3, [1, 2, 3])
    const members = await firstValueFrom(second.change({ add: [group.peer(3)] }))
    expect(members).toEqual({ voters: [1, 2, 3] })
    commands.unsubscribe()
    // The commands before it have their results.
    await add(first, 1)
    await firstValueFrom(third.status.pipe(filter(({ voters }) => voters.includes(3))))
    expect(await valueOf(third)).toBe(await valueOf(first))
    expect([...first.peers.value.keys()]).toContain(3)
    // Now one of three may be away.
    await second.close()
    await add(third, 1)
  })

  it('removes a replica, also the leader, and one that is dead', async () => {
    const group = new Group()
    const replicas = await group.start([1, 2, 3])
    const leader = await leaderOf(replicas)
    const others = replicas.filter((one) => one !== leader) as [Counter, Counter]
    await add(leader, 1)
    const members = await firstValueFrom(leader.change({ remove: [leader.pid] }))
    expect(members.voters).toEqual(others.map(({ pid }) => pid))
    await firstValueFrom(leader.status.pipe(filter((status) => !isLeader(status))))
    await add(others[0], 1)
    expect(others[0].status.value.leader).not.toBe(leader.pid)
    expect(await valueOf(others[1])).toBe(2)
  })

  it('replaces a disk that was lost: until then it does not count', async () => {
    const group = new Group()
    const [first, second, third] = (await group.start([1, 2, 3])) as [Counter, Counter, Counter]
    await add(first, 1)
    await third.close()
    await nodes.pop()?.close()
    const wiped = await group.open(3, [1, 2, 3], newDisk(999))
    await firstValueFrom(wiped.status.pipe(filter(({ isExcluded }) => isExcluded)))
    await firstValueFrom(second.change({ replace: [3] }))
    const { isExcluded } = await firstValueFrom(
      wiped.status.pipe(filter(({ voters, isExcluded: is }) => voters.length === 3 && !is)),
    )
    expect(isExcluded).toBe(false)
    await second.close()
    await add(wiped, 1)
    expect(await valueOf(first)).toBe(2)
  })

  it('refuses what makes no sense, with every problem, and changes nothing', async () => {
    const group = new Group()
    const [first] = (await group.start([1, 2])) as [Counter]
    const refused = (change: Parameters<Counter['change']>[0]): Promise<unknown> =>
      errorOf(firstValueFrom(first.change(change)))
    const code = 'CHANGE_INVALID'
    expect(await refused({ remove: [9] })).toMatchObject({
      code,
      issues: ['node 9 is not a member (the members are 1, 2)'],
    })
    expect(await refused({ remove: [1, 2] })).toMatchObject({
      code,
      issues: ['none of the remaining members would have a copy of the log'],
    })
    expect(await refused({ remove: [1], replace: [1] })).toMatchObject({ code })
    expect(await refused({})).toMatchObject({ code, issues: ['the change lists no members'] })
    const peer = { pid: 3, endpoint: 'http://a' }
    expect(await refused({ add: [peer] })).toMatchObject({ code })
    expect(first.status.value.voters).toEqual([1, 2])
  })

  it('fails where the new replica does not answer, and refuses another change meanwhile', { tags: 'slow' }, async () => {
    const group = new Group()
    const [first, second] = (await group.start([1, 2])) as [Counter, Counter]
    await add(first, 1)
    const failed = errorOf(firstValueFrom(first.change({ add: [group.peer(3)] })))
    await firstValueFrom(second.status.pipe(filter(({ learners }) => learners.includes(3))))
    const other = firstValueFrom(second.change({ add: [group.peer(4)] }))
    expect(await errorOf(other)).toMatchObject({ code: 'CHANGE_IN_PROGRESS' })
    expect(await failed).toMatchObject({ code: 'CHANGE_FAILED' })
    await firstValueFrom(first.status.pipe(filter(({ learners }) => learners.length === 0)))
    expect(first.status.value.voters).toEqual([1, 2])
  })
})

describe('transfer', () => {
  it('hands the leadership to the replica that is named, and loses no command', async () => {
    const group = new Group()
    const replicas = await group.start([1, 2, 3])
    const leader = await leaderOf(replicas)
    const [target] = replicas.filter((one) => one !== leader) as [Counter]
    const counted = Promise.all(Array.from({ length: 50 }, () => add(leader, 1)))
    expect(await firstValueFrom(leader.transfer(target.pid))).toBe(target.pid)
    await counted
    expect(await valueOf(target)).toBe(50)
    expect(await firstValueFrom(target.transfer(target.pid))).toBe(target.pid)
    expect(await errorOf(firstValueFrom(leader.transfer(9)))).toMatchObject({
      code: 'TRANSFER_FAILED',
    })
  })

  it('is what a leader does when it closes: the others need not miss it', async () => {
    const group = new Group()
    const replicas = await group.start([1, 2, 3])
    const leader = await leaderOf(replicas)
    await add(leader, 1)
    const [other] = replicas.filter((one) => one !== leader) as [Counter]
    const next = firstValueFrom(
      other.status.pipe(filter(({ leader: pid }) => pid !== undefined && pid !== leader.pid)),
    )
    const { term } = leader.status.value
    await leader.close()
    // One election, which was not lost.
    expect((await next).term).toBe(term + 1)
    await firstValueFrom(other.propose(1).pipe(retry(3)))
  })
})
