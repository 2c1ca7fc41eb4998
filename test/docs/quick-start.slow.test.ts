/** Follows the README and the first programs of the manual as a reader does: packed, over TCP. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
// @ts-ignore The harness is JavaScript without declarations.
import { freePortRange } from '../../tools/harness/port-range.js'
import { startNode } from '../support/processes.ts'
import { absolute, textOf } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'

const readme = readFileSync(absolute('README.md'), 'utf8')
const tutorial = textOf('services/first-service')
const redis = textOf('start/when-not-to-use')
const guarantees = textOf('protocols/node')
const search = textOf("protocols/paxos#Break the README's election")
const project = createPackedProject(['zod', '@types/node'])
afterAll(() => rmSync(project, { recursive: true, force: true }))

/** Returns the `js` blocks of a section as one program. */
function programOf(heading: string): string {
  const section = `${guarantees}${tutorial}`.split('\n## ').find((text) => text.startsWith(heading)) ?? ''
  const blocks = fencesOf(section).filter(({ info }) => info === 'js')
  return blocks.map(({ body }) => body).join('\n')
}

/** Starts a command that one of the pages shows. */
function start(command: string) {
  expect((readme + tutorial + redis + guarantees + search).split(/[`\n]/)).toContain(command)
  const child = spawn(process.execPath, command.split(' ').slice(1), { cwd: project })
  const ended = once(child, 'close').then(([code]) => code)
  onTestFinished(() => void child.kill('SIGKILL'))
  const run = {
    output: '',
    ended,
    prints: (text: string) => expect.poll(() => run.output, { timeout: 40_000 }).toContain(text),
    interrupt: () => (child.kill('SIGINT'), ended),
  }
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => (run.output += text))
  return run
}

it('two processes exchange beats, and end on SIGINT', { timeout: 90_000 }, async () => {
  const program = programOf('# The node').replace('7000', `${await freePortRange(3)}`)
  writeFileSync(join(project, 'hello.mjs'), program)
  const [one, two] = [start('node hello.mjs 1'), start('node hello.mjs 2')]
  await Promise.all([one.prints('from 2 { beat: 1 }'), two.prints('from 1 { beat: 1 }')])
  expect(one.output).toContain('peers [ 2 ]')
  expect(await one.interrupt()).toBe(0)
  expect(await two.interrupt()).toBe(0)
})

describe("the README's election", { timeout: 120_000 }, () => {
  beforeAll(async () => {
    writeFileSync(join(project, 'package.json'), '{ "type": "module" }')
    for (const { info, body } of fencesOf(readme + search)) {
      const name = /^\/\/ (\S+)/.exec(body)?.[1] ?? 'search.ts'
      if (info === 'typescript') writeFileSync(join(project, name), body)
      if (info === 'json') writeFileSync(join(project, 'config.json'), body.replace('7000', `${await freePortRange(4)}`))
    }
    for (const [args] of (readme + search).matchAll(/(?<=^npx tsc )--strict .*/gm)) {
      const tsc = [absolute('node_modules/typescript/bin/tsc'), ...args.split(' ')]
      expect(spawnSync(process.execPath, tsc, { cwd: project, encoding: 'utf8' })).toMatchObject({ stdout: '', status: 0 })
    }
  })

  it('passes its marble test', async () => {
    const run = start('node election.test.js')
    expect(await run.ended, run.output).toBe(0)
    expect(run.output).toContain('pass 1')
  })

  // Each run has one voter, whose vote proves that it is ready for the signal.
  it.each([2, 3])('elects node 1 with the vote of node %i, and both end on SIGINT', async (pid) => {
    const [voter, candidate] = [start(`node main.js ${pid}`), start('node main.js 1')]
    await candidate.prints('node 1 leads')
    expect(await Promise.all([voter.interrupt(), candidate.interrupt()])).toEqual([0, 0])
    expect(voter.output + candidate.output).not.toContain('Error')
  })

  it('has two leaders in the search', async () => {
    const run = start('node search.js')
    expect(await run.ended).toBe(0)
    expect(run.output).toMatch(/^one leader: /m)
  })
})

it('two instances share the calls, and one goes on alone', { timeout: 120_000 }, async () => {
  const port = await freePortRange(64)
  const program = programOf('Call a service').replace("'hello',", `'hello', port: ${port},`)
  writeFileSync(join(project, 'instance.mjs'), program)
  const one = start('node instance.mjs')
  await one.prints(`price 4 from ${port}`)
  const two = start('node instance.mjs')
  await Promise.all([one.prints(`price 4 from ${port + 1}`), two.prints(`price 4 from ${port}`)])
  expect(await one.interrupt()).toBe(0)
  const before = two.output
  await expect.poll(() => two.output.slice(before.length), { timeout: 40_000 }).toContain(`from ${port + 1}`)
  expect(await two.interrupt()).toBe(0)
  expect(one.output + two.output).not.toContain('Error')
})

it('the program of "Coming from Redis" prints what it says', { timeout: 90_000 }, async () => {
  const [{ body = '' } = {}] = fencesOf(redis)
  writeFileSync(join(project, 'shop.mjs'), body.replace("'shop',", `'shop', port: ${await freePortRange(64)},`))
  const run = start('node shop.mjs')
  expect(await run.ended).toBe(0)
  const stated = body.match(/(?<=console\.log.* \/\/ ).*/g) ?? []
  expect(run.output.trim().split('\n').toSorted()).toEqual(stated.toSorted())
})

it("the README's service outlives a provider that dies in its call", async () => {
  const { body } = fencesOf(readme).find((fence) => fence.body.includes('joinCluster('))!
  const program = body.replace("'shop',", `'shop', port: ${await freePortRange(64)},`)
  const run = (code: string) => startNode(['--input-type=module', '-e', code], { cwd: project })
  const dying =
    "({ msg, pid }) => (pid === node.pid ? msg.length : process.kill(process.pid, 'SIGKILL'))"
  await run(program.replace('async ({ msg }) => msg.length', dying)).nextLine()
  // Without an offer of its own, the call goes to the other instance.
  const caller = run(`${program.replace('offer: true', 'offer: false')}
    process.on('SIGUSR2', () => process.exit())`)
  await caller.until(() => caller.err.match(/PEER_DOWN/)?.[0])
  expect(await caller.kill('SIGUSR2')).toMatchObject({ code: 0 })
}, 90_000)
