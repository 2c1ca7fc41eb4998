/** Runs the recipes of `examples/searches` with the packed package. */
// @module-tag simulation
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { filesBelow } from '../guards/sources.ts'
import { createPackedProject } from './packed-project.ts'

const cwd = createPackedProject()
afterAll(() => rmSync(cwd, { recursive: true, maxRetries: 5 }))
const FORGETS = ['vote(node, { storage }, wishes, { me, quorum }) {', 'vote(node, _, wishes, { me, quorum }, storage = new Map()) {'] as const

function run(file: string, ...edits: (readonly [string, string])[]) {
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  for (const { path, text } of filesBelow('examples/searches', '.js'))
    writeFileSync(join(cwd, basename(path)), edits.reduce((code, edit) => code.replace(...edit), text))
  return spawnSync(process.execPath, [file], { cwd, encoding: 'utf8' })
}

function search(file: string, ...edits: (readonly [string, string])[]) {
  writeFileSync(
    join(cwd, 'search.js'),
    `import { explore } from 'rx-cluster/testing'
    import scenario from './${file}'
    const { failure, report: { hints } } = await explore({ scenario, seeds: 100, shrink: false, throwOnFailure: false })
    console.log(JSON.stringify({ check: failure?.violation.check, hints }))`,
  )
  return JSON.parse(run('search.js', ...edits).stdout) as { check?: string }
}

it.each(['scenario.js', 'consistent.js', 'twin.js'])('%s passes without a hint', (file) => {
  expect(search(file)).toEqual({ hints: [] })
})

it('a forgotten vote is a contradiction in more seeds than it is a disagreement', () => {
  writeFileSync(
    join(cwd, 'count.js'),
    `import { explore } from 'rx-cluster/testing'
    import consistent from './consistent.js'
    import plain from './scenario.js'
    const counts = [0, 0]
    for (const [at, scenario] of [plain, consistent].entries())
      for (let firstSeed = 1; firstSeed <= 30; firstSeed++)
        if ((await explore({ scenario, firstSeed, seeds: 1, shrink: false, throwOnFailure: false })).failure) counts[at]++
    console.log(JSON.stringify(counts))`,
  )
  const [disagreements, contradictions] = JSON.parse(run('count.js', FORGETS).stdout)
  expect(contradictions).toBeGreaterThan(disagreements)
})

it('only a twin shows that a bare majority is too small', () => {
  expect(search('scenario.js', ['peers: 4', 'peers: 5']).check).toBeUndefined()
  expect(search('twin.js', ['withTwin(4, 3)', 'withTwin(5, 3)']).check).toBe('agreement')
})

it('the search before a release ends with its report, or exits with the failure', () => {
  const short = ['seconds: 300', 'seconds: 2'] as const
  expect(run('release.js', short)).toMatchObject({ status: 0, stderr: expect.stringContaining('none violated a check') })
  const failed = run('release.js', FORGETS, ['seconds: 300', 'seconds: 100, shrink: false'])
  expect(failed).toMatchObject({ status: 1, stderr: expect.stringMatching(/voted for [^]*replay\('seed /) })
})
