/** Follows "Testing async code under faults" with the packed package, under Vitest and node:test. */
// @module-tag simulation
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { documents } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'

const { text } = documents().find(({ path }) => path.endsWith('testing/async-code.md'))!
const blocks = (language: string) =>
  fencesOf(text).flatMap(({ info, body }) => (info === language ? body : []))

it(
  'finds the double charge that the page shows, and passes with its fix',
  () => {
    const cwd = createPackedProject(['zod', 'vitest', 'pg-mem'])
    onTestFinished(() => rmSync(cwd, { recursive: true }))
    const write = (edit: (code: string) => string) => {
      for (const code of blocks('js')) {
        const file = /^\/\/ (\S+\.js)\n/.exec(code)?.[1]
        if (file !== undefined) writeFileSync(join(cwd, file), edit(code))
      }
    }
    const run = (...args: string[]) => {
      const env = { PATH: process.env['PATH'], NO_COLOR: '1' }
      const { status, stdout, stderr } = spawnSync(process.execPath, args, {
        cwd,
        env,
        encoding: 'utf8',
      })
      return { status, output: stdout + stderr }
    }
    writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
    write((code) => code)
    const { output } = run('node_modules/vitest/vitest.mjs', 'run')
    expect(output).toContain(blocks('text')[0])
    expect(output).toContain('2 failed | 1 passed')
    expect(output.split('FAIL  regression.test.js')[1]).toMatch(/\(at \d+ ms, seed 88\)\s+network [^]*a = command pay 2/)
    const fix = blocks('js').find((code) => code.startsWith('await bank.charge'))!
    write((code) =>
      code
        .replace('await bank.charge(order)', fix)
        .replace("'vitest'", "'node:test'"),
    )
    expect(run('--import', 'rx-cluster/testing', '--test')).toMatchObject({ status: 0, output: expect.stringContaining('pass 3') })
  },
)
