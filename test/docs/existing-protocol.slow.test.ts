/** Runs the files of the page on protocol libraries as they are printed, with the packed package. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { freePorts } from '../../tools/harness/ports.js'
import { Program } from '../../tools/harness/program.js'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'

const cwd = createPackedProject(['@markwylde/liferaft'])
for (const { info, body } of fencesOf(readFileSync(absolute('docs/protocols/own-protocols.md'), 'utf8')))
  if (info === 'js') writeFileSync(join(cwd, body.slice(3, body.indexOf('\n'))), body)
afterAll(() => rmSync(cwd, { recursive: true }))

const run = (...args: string[]) => new Program([process.execPath, ...args], { cwd }).ended

it('elects a leader over sockets, and ends with its nodes', async () => {
  const peers = (await freePorts(3)).map((port, pid) => ({ pid, endpoint: `tcp://127.0.0.1:${port}` }))
  const program = `import { createNode } from 'rx-cluster'
    import { merge } from 'rxjs'
    import { elect } from './elect.mjs'
    const nodes = await Promise.all([0, 1, 2].map((pid) => createNode(${JSON.stringify({ peers })}, pid)))
    merge(...nodes.map(elect)).subscribe((leadership) => {
      console.log(leadership)
      setImmediate(() => nodes.forEach((node) => node.close()))
    })`
  expect(await run('--input-type=module', '-e', program)).toMatchObject({ code: 0, out: expect.stringMatching(/term: \d+, leader: [012]/) })
})

it('finds two leaders after a restart, and names the messages', { tags: 'simulation' }, async () => {
  const { code, out } = await run('search.mjs')
  expect(code).toBe(0)
  for (const text of ['are both leaders in term', 'restart', 'voted']) expect(out).toContain(text)
})

it('outlives a message that is not a packet', async () => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://elect-${pid}` }))
  const program = `import { createNode } from 'rx-cluster'
    import { elect } from './elect.mjs'
    const [node, other] = await Promise.all([1, 2].map((pid) => createNode(${JSON.stringify({ peers })}, pid)))
    elect(node).subscribe()
    other.inbox.subscribe(({ msg }) => msg.type === 'error' && setImmediate(process.exit))
    other.outbox.next({ pid: 1, msg: null })`
  expect(await run('--input-type=module', '-e', program)).toMatchObject({ code: 0, err: '' })
})
