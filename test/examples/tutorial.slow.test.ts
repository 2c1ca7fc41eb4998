/** Follows the consensus tutorial with the packed package, and compares each output with the page. */
import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../tools/harness/ports.js'
import { absolute } from '../docs/documents.ts'
import { fencesOf } from '../docs/fences.ts'
import { createPackedProject } from '../docs/packed-project.ts'
import { startNode } from '../support/processes.ts'

it('the consensus tutorial prints what it shows', { timeout: 240_000 }, async () => {
  const fences = fencesOf(readFileSync(absolute('docs/protocols/paxos.md'), 'utf8'))
  const blocks = (language: string) => fences.filter(({ info }) => info === language).map(({ body }) => `${body}\n`)
  const [paxos = '', draw = '', explore = '', main = ''] = blocks('js')
  const [drawn, failure, passed] = blocks('text')
  const cwd = createPackedProject()
  onTestFinished(() => rmSync(cwd, { recursive: true, maxRetries: 5 }))
  const save = (name: string, text: string) => writeFileSync(join(cwd, name), text)
  const run = (name: string) => execFileSync(process.execPath, [name], { cwd, encoding: 'utf8', stdio: 'pipe' })
  save('draw.mjs', draw)
  save('explore.mjs', explore)
  save('main.mjs', main.replace('7300 + pid', `[${await freePorts(3)}][pid - 1]`))

  const [added, kept] = blocks('diff')[0]!.split('\n').map((line) => line.slice(1))
  save('paxos.mjs', paxos.replace(kept!, `${added}\n${kept}`))
  expect([run('draw.mjs'), run('explore.mjs')]).toEqual([drawn, failure])
  save('paxos.mjs', paxos)
  expect([run('draw.mjs'), run('explore.mjs')]).toEqual([drawn, passed])

  save(
    'late.mjs',
    `import { simulate } from 'rx-cluster/testing'
    import { of } from 'rxjs'
    import { paxos } from './paxos.mjs'
    simulate({ peers: 3, protocol: (node, local) => paxos(node, local, of({ name: node.pid })) }, (world) => {
      for (const pid of [2, 3]) world.crash(pid)
      world.run(20_000)
      world.trace.subscribe(({ type, pid }) => type === 'output' && console.log(pid))
      world.restart(2)
      world.run(5_000)
    })`,
  )
  expect(run('late.mjs').trim().split('\n').toSorted(), 'a late node chooses within 5 s').toEqual(['1', '2'])

  save(
    'slow.mjs',
    `import { simulate } from 'rx-cluster/testing'
    import { of } from 'rxjs'
    import { paxos } from './paxos.mjs'
    for (const syncMs of [100, 160, 300]) {
      const network = \`(\${[1, 2, 3].map((pid) => \`disk \${pid} slow \${syncMs}ms\`).join('; ')})\`
      simulate({ peers: 3, network, protocol: (node, local) => paxos(node, local, of({ name: node.pid })) }, (world) => {
        world.trace.subscribe(({ type, pid }) => type === 'output' && console.log(pid))
        world.run(60_000)
      })
    }`,
  )
  expect(run('slow.mjs').trim().split('\n').toSorted().join(''), 'all choose on slow disks').toBe('111222333')

  const chosen = async (...wishes: (string | undefined)[]) => {
    const started = wishes.map((wish, at) => startNode(['main.mjs', `${at + 1}`, ...(wish ? [wish] : [])], { cwd }))
    const lines = await Promise.all(started.map(async (one) => `${await one.nextLine()}\n`))
    await Promise.all(started.map((one) => one.kill()))
    return lines
  }
  const first = await chosen('tea', 'coffee')
  expect(first[0]).toMatch(/^chosen: (tea|coffee)\n$/)
  expect([...first, ...(await chosen('water', 'juice', 'milk'))]).toEqual(Array(5).fill(first[0]))

  rmSync(join(cwd, 'drinks'), { recursive: true })
  const unwished = [...(await chosen(undefined, undefined)), ...(await chosen('tea', 'milk'))]
  expect(unwished, 'a vote for no value is a vote').toEqual(Array(4).fill('chosen: undefined\n'))
})
