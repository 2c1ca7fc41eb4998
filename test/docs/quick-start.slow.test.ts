/** Follows the README as a reader does: with the packed package, in one folder, over TCP. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it, onTestFinished } from 'vitest'
// @ts-ignore The harness is JavaScript without declarations.
import { freePortRange } from '../../harness/port-range.js'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'

const readme = readFileSync(absolute('README.md'), 'utf8')
const project = createPackedProject(['zod'])
afterAll(() => rmSync(project, { recursive: true, force: true }))

/** Returns the `js` blocks of a section as one program. */
function programOf(heading: string): string {
  const section = readme.split('\n## ').find((text) => text.startsWith(heading)) ?? ''
  const blocks = fencesOf(section).filter(({ info }) => info === 'js')
  return blocks.map(({ body }) => body).join('\n')
}

/** Starts a command that the README shows. */
function start(command: string) {
  expect(readme).toContain(`\`${command}\``)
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
  const program = programOf('Quick start').replace('7000', `${await freePortRange(3)}`)
  writeFileSync(join(project, 'hello.mjs'), program)
  const [one, two] = [start('node hello.mjs 1'), start('node hello.mjs 2')]
  await Promise.all([one.prints('from 2 { beat: 1 }'), two.prints('from 1 { beat: 1 }')])
  expect(one.output).toContain('peers [ 2 ]')
  expect(await one.interrupt()).toBe(0)
  expect(await two.interrupt()).toBe(0)
})

it('the election has two leaders', { timeout: 90_000 }, async () => {
  writeFileSync(join(project, 'election.mjs'), programOf('Consensus as streams'))
  const run = start('node election.mjs')
  expect(await run.ended).toBe(0)
  expect(run.output).toMatch(/^one leader: /m)
})

it('a replica takes over, and every sample ends cleanly', { timeout: 120_000 }, async () => {
  const port = await freePortRange(64)
  const program = programOf('Identical processes').replace("'hello',", `'hello', port: ${port},`)
  writeFileSync(join(project, 'replica.mjs'), program)
  const one = start('node replica.mjs')
  await one.prints('tick 0')
  const two = start('node replica.mjs')
  await Promise.all([two.prints('price 4'), two.prints('count 0'), two.prints(`user-${port}`)])
  await one.prints(`room.lobby hello from ${port + 1}`)
  expect(two.output).not.toContain('tick')
  expect(await one.interrupt()).toBe(0)
  await two.prints('tick 0')
  expect(await two.interrupt()).toBe(0)
  expect(one.output + two.output).not.toContain('Error')
})
