/** Runs each tutorial with the packed package, and compares its output with the page. */
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { documents } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'

// The others need several processes: see test/raft/store/tutorial.slow.test.ts and the tests in test/examples.
const TUTORIALS = documents().filter(({ path }) => /\/(tour|first-simulation)\.md$/.test(path))

it.each(TUTORIALS)('$path prints what it shows', { timeout: 120_000 }, ({ text }) => {
  const code = (language: string) =>
    fencesOf(text)
      .filter(({ info }) => info === language)
      .map(({ body }) => body)
      .join('\n')
  const cwd = createPackedProject(/^npm install (.+)$/m.exec(code('sh'))?.[1]?.split(' '))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const file = /^node (.+)$/m.exec(code('sh'))![1]!
  writeFileSync(join(cwd, file), code('js'))
  const { status, stdout, stderr } = spawnSync(process.execPath, [file], {
    cwd,
    encoding: 'utf8',
    timeout: 60_000,
  })
  expect({ status, stdout, stderr }).toEqual({ status: 0, stdout: `${code('text')}\n`, stderr: '' })
})
