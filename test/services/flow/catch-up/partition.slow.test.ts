/** A rejoin of real processes, after a partition between network namespaces. */
import { expect, it, onTestFinished } from 'vitest'
import { Network, networkAbsence } from '../../../../faults/hosts/network.js'
import { Program } from '../../../../harness/program.js'
import { tempFolder } from '../../../../harness/temp-folder.js'

it('a host with two instances returns, and undoes no update', async ({ skip }) => {
  const absence = networkAbsence()
  if (absence !== undefined) skip(absence)
  const network = new Network(tempFolder())
  onTestFinished(network.close)
  const [staying, leaving] = [network.add('staying'), network.add('leaving')]
  const hosts = [staying, staying, leaving, leaving]
  const peers = hosts.map(({ address }, at) => ({
    pid: at + 1,
    endpoint: `tcp://${address}:${7_001 + at}`,
  }))
  const nodes = hosts.map((host, at) => {
    const setup = JSON.stringify({ config: { peers, insecure: true }, pid: at + 1 })
    return new Program([
      ...network.through(host),
      process.execPath,
      `${import.meta.dirname}/counter-node.js`,
      setup,
    ])
  })
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.kill()))))
  const untilProviders = (pid: number, pids: string) => {
    const node = nodes[pid - 1]!
    return node.until(
      () =>
        node.lines.findLast((line) => line.startsWith('providers')) === `providers ${pids}` ||
        undefined,
    )
  }
  const counts = new Map<string, number>()
  const undone: string[] = []
  /** Reads results until ten of them are wanted. */
  async function read(isWanted: (key: string, owner: number) => unknown) {
    for (let left = 10; left > 0;) {
      const line = await nodes[0]!.nextLine()
      if (line.startsWith('providers')) continue
      const { key, owner, count } = JSON.parse(line)
      if (count <= (counts.get(key) ?? 0)) undone.push(line)
      counts.set(key, count)
      if (isWanted(key, owner)) left--
    }
  }

  for (const { pid } of peers) await untilProviders(pid, '1,2,3,4')
  nodes[0]!.child.stdin.write('start\n')
  const moving = new Set<string>()
  await read((key, owner) => owner > 2 && moving.add(key))
  network.isolate(leaving)
  for (const pid of [3, 4]) await untilProviders(pid, '3,4')
  await read((key, owner) => moving.has(key) && owner <= 2)
  // The cut may have fallen between a write's reply and its copy for the other side.
  undone.length = 0
  network.repair()
  for (const pid of [3, 4]) await read((_, owner) => owner === pid)
  expect(undone).toEqual([])
}, 180_000)
