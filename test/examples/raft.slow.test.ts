/** The Raft example: its story of Figure 8, its search, and its tutorial. */
// @module-tag simulation
import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'rolldown/utils'
import * as rx from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import type { Output, raft } from '../../examples/raft.ts'
import { type Protocol, clusterCommand, explore, runMarbleTests, simulate } from '../../src/testing.ts'
import { absolute } from '../docs/documents.ts'
import { fencesOf } from '../docs/fences.ts'
import { createPackedProject } from '../docs/packed-project.ts'
import { raftScenario } from '../scenarios/consensus/examples.ts'
import { plantedExample } from '../scenarios/consensus/planted-bugs.ts'

const read = (path: string) => readFileSync(absolute(path), 'utf8')

it('Figure 8 is the same story under every seed, and fails without the commit rule', async () => {
  const differences = async (bug?: string) => {
    const protocol: typeof raft = await plantedExample('raft', bug)
    const cluster = clusterCommand({
      paperRaft: (node, { disk }, commands) =>
        protocol(node, disk, commands).pipe(rx.map((one) => ('leader' in one ? `leads term ${one.term}` : one.entry.command))),
    })
    const story = (seed: number) => read('marbles/cluster/figure-8.txt').replace('cluster 3', `cluster 3 seed=${seed}`)
    return [1, 2, 3, 4, 5, 6].map((seed) => runMarbleTests(story(seed), 'figure-8.txt', [cluster], { throwOnFailure: false })[0]!.difference)
  }
  expect(await differences()).toEqual(Array(6).fill(undefined))
  expect(await differences('an entry of an earlier term is committed by counting')).toEqual(
    Array(6).fill(expect.stringMatching(/output1 +p-+q\S*x|\(qx\)/)),
  )
})

it('the example passes a short search, in which calls are answered', async () => {
  const { failure, coverage } = await explore({ scenario: raftScenario, seeds: 15, progress: false, throwOnFailure: false })
  expect([failure?.toString(), coverage['a call is answered']]).toEqual([undefined, 15])
})

it('the example applies a burst of rows that one message cannot hold', async () => {
  const protocol: typeof raft = await plantedExample('raft')
  const row = Array(2_000).fill(0)
  const rows = new rx.Subject()
  const network = '10ms (timeout 1)'
  simulate({ peers: 2, connected: true, network, protocol: (node, { disk }) => protocol(node, disk, node.pid === 1 ? rows : rx.NEVER) }, (world) => {
    let applied = 0
    world.run(100)
    world.trace.subscribe((event) => event.type === 'output' && event.pid === 2 && applied++)
    for (let count = 0; count < 50; count++) rows.next(row)
    world.run(500)
    expect(applied).toBe(50)
  })
})

it('a follower of the example skips a conflicting term with one refusal', async () => {
  const example: typeof raft = await plantedExample('raft')
  const protocol: Protocol<string> = (node, { disk }, commands) => example(node, disk, commands)
  const burstOf = (letter: string) => `(${letter.repeat(100)})`
  simulate({ peers: 3, connected: true, protocol }, (world) => {
    const hints: number[] = []
    const applied: unknown[] = []
    world.trace.subscribe((event) => {
      if (event.type === 'output' && event.pid === 1) {
        const output = event.value as Output
        if ('entry' in output) applied.push(output.entry.command)
      }
      if (event.type === 'sent' && event.pid === 1) {
        const { success, index } = event.msg as { success?: boolean; index: number }
        if (success === false) hints.push(index)
      }
    })
    const step = (faults: string, pid: number, commands: string) => {
      world.inject(faults)
      world.run(20)
      world.commands(pid, commands)
      world.run(60)
    }
    step('timeout 1', 1, 'ab')
    step('isolate 1', 1, burstOf('x'))
    step('timeout 2', 2, burstOf('y'))
    // A new leader begins at the end of its log, where node 1 has an `x`.
    step('crash 2; heal; timeout 3', 3, 'z')
    world.run(1_000)
    expect(hints).toEqual([2])
    expect(applied.join('')).toBe(`ab${'y'.repeat(100)}z`)
  })
})

it('the tutorial quotes the example, and finds Figure 8', () => {
  const text = read('docs/protocols/raft-as-streams.md')
  const blocks = (language: string) => fencesOf(text).filter(({ info }) => info === language).map(({ body }) => body)
  const cwd = createPackedProject(['rxjs', 'io-ts', 'fp-ts'])
  onTestFinished(() => rmSync(cwd, { recursive: true, maxRetries: 5 }))
  const [protocol, scenario] = ['raft', 'raft-scenario'].map((name) => read(`examples/${name}.ts`)) as [string, string]
  const squeezed = (code: string) => code.replaceAll(/\s+/g, ' ')
  for (const excerpt of blocks('typescript')) expect(squeezed(protocol + scenario)).toContain(squeezed(excerpt))
  expect(read('marbles/cluster/figure-8.txt')).toContain(blocks('txt')[0])

  const removed = blocks('diff')[0]!.split('\n').find((line) => line.startsWith('-'))!.slice(1)
  writeFileSync(join(cwd, 'raft.mjs'), transformSync('a.ts', protocol.replace(removed, '')).code)
  writeFileSync(join(cwd, 'raft-scenario.mjs'), transformSync('a.ts', scenario).code)
  writeFileSync(join(cwd, 'explore.mjs'), blocks('js')[0]!.replaceAll(".ts'", ".mjs'").replace('seconds: 30', 'seconds: 3'))
  const printed = execFileSync(process.execPath, ['explore.mjs'], { cwd, encoding: 'utf8', stdio: 'pipe' })
  for (const output of [blocks('text')[0], printed])
    expect(output).toMatch(/^agreement: at index \d, node \d applied .* and node \d applied .*\nseed \d+, shrunk from \d+ events/)
  expect(printed).toMatch(/^replay\(.* isolate /m)
  expect(readFileSync(join(cwd, 'failure.html'), 'utf8')).toContain('<title>Failed: agreement</title>')

  writeFileSync(join(cwd, 'raft.mjs'), transformSync('a.ts', protocol).code)
  writeFileSync(join(cwd, 'draw.mjs'), blocks('js').at(-1)!.replaceAll(".ts'", ".mjs'"))
  expect(execFileSync(process.execPath, ['draw.mjs'], { cwd, encoding: 'utf8' })).toBe('as drawn\n')
})

it("the first 200 seeds of the tutorial's search try both partitions and pauses", async () => {
  const { failure, coverage } = await explore({ scenario: raftScenario, seeds: 200, progress() {}, throwOnFailure: false })
  expect(failure).toBeUndefined()
  for (const kind of ['partition', 'pause']) expect(coverage[kind], kind).toBeGreaterThanOrEqual(10)
})
