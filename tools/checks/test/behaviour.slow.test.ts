/** `check:behaviour` against copies of this tree: equal, refactored, with planted changes, or broken. */
import { execFileSync, spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import type { Report } from '../behaviour/report.js'
import { PREVIOUS_RELEASE } from '../upgrade/releases.js'
import { Program } from '../../harness/program.js'
import { tempFolder } from '../../harness/temp-folder.js'
import { ROOT, filesBelow, read } from '../../../test/guards/sources.ts'

const CHECKOUT = ['src', 'tools/build', 'test', 'package.json', 'tsconfig.json', 'tsconfig.build.json']

/** Returns a copy of this tree, without `dist` and `node_modules`. */
function copyOfTree(): string {
  const tree = tempFolder()
  for (const path of CHECKOUT) cpSync(join(ROOT, path), join(tree, path), { recursive: true })
  return tree
}

/** Returns a copy of this tree, with a text replaced in the one file of a layer that has it. */
function planted(layer: string, text: string, replacement: string): string {
  const files = filesBelow(`src/${layer}`, '.ts').filter((file) => file.text.includes(text))
  expect(files.map(({ path }) => path)).toHaveLength(1)
  const tree = copyOfTree()
  writeFileSync(join(tree, files[0]!.path), files[0]!.text.replace(text, replacement))
  return tree
}

/** Returns a copy of this tree in which a module that the simulated bus imports has another name. */
function refactored(): { tree: string; formerName: string } {
  const bus = filesBelow('test', '/simulated-bus.ts')[0]!
  const path = /^import \{.*'[./]+(src\/.*)'/m.exec(read(bus.path))![1]!
  const formerName = basename(path)
  const tree = copyOfTree()
  for (const file of [...filesBelow('src', '.ts'), ...filesBelow('test', '.ts')]) {
    const text = file.text.replaceAll(`/${formerName}'`, "/renamed.ts'")
    if (text !== file.text) writeFileSync(join(tree, file.path), text)
  }
  renameSync(join(tree, path), join(tree, dirname(path), 'renamed.ts'))
  return { tree, formerName }
}

/** Starts the command, with a folder of its own for temporary files. */
function start(...args: string[]): { program: Program; temporary: string } {
  const temporary = tempFolder()
  const command = [process.execPath, join(ROOT, 'tools/checks/behaviour.js'), '--json', ...args]
  return {
    program: new Program(command, { env: { ...process.env, TMPDIR: temporary } }),
    temporary,
  }
}

async function compareWith(tree: string, ...args: string[]) {
  const { program, temporary } = start('--against', tree, ...args)
  const { code, err } = await program.ended
  expect(readdirSync(temporary)).toEqual([])
  const report: ReturnType<Report['toJSON']> = JSON.parse(program.lines.at(-1)!)
  const kinds = report.differences?.map(({ first }) => `${first.kind} in ${first.aspect}`)
  return { code, err, report, kinds }
}

describe('check:behaviour', { timeout: 300_000 }, () => {
  it('finds a tree equal to itself in each scenario, and ignores its stale build', async () => {
    const tree = copyOfTree()
    cpSync(join(ROOT, 'dist'), join(tree, 'dist'), { recursive: true })
    writeFileSync(join(tree, 'dist/index.js'), "throw new Error('stale')")
    const before = readdirSync(tree, { recursive: true })
    const { code, report } = await compareWith(tree, '--frames', '--seeds', '2')
    expect([code, report.verdict]).toEqual([0, 'equal'])
    expect(Object.values(report.scenarios).map(({ compared }) => compared)).toEqual([2, 2, 2, 2, 2])
    expect(readdirSync(tree, { recursive: true })).toEqual(before)
    expect(readFileSync(join(tree, 'dist/index.js'), 'utf8')).toContain('stale')
  })

  it('shows a change in node that no call sees only with --frames', async () => {
    const tree = planted('node', 'const ACK_DELAY_MS = 5', 'const ACK_DELAY_MS = 4')
    const options = ['--only', 'mixed', '--seeds', '3']
    expect((await compareWith(tree, ...options)).code).toBe(0)
    const { code, kinds } = await compareWith(tree, ...options, '--frames')
    expect([code, kinds]).toEqual([1, expect.arrayContaining([expect.stringMatching(/^frame/)])])
  })

  it('shows a change in services', async () => {
    const tree = planted('services', 'const TIMEOUT_MS = 30_000', 'const TIMEOUT_MS = 100')
    const { code, kinds } = await compareWith(tree, '--only', 'mixed', '--seeds', '30')
    expect([code, kinds]).toEqual([1, expect.arrayContaining(['whenComplete in values'])])
  })

  it('shows a change in raft', async () => {
    const tree = planted('raft', 'const CLOCK_MS = 500', 'const CLOCK_MS = 300')
    const { code, kinds } = await compareWith(tree, '--only', 'store', '--seeds', '2')
    expect([code, kinds]).toEqual([1, expect.arrayContaining(['lock in values'])])
  })

  it("uses the other tree's adapters if a module has moved, or else names the module", async () => {
    const { tree, formerName } = refactored()
    const options = ['--frames', '--only', 'mixed', '--seeds', '3']
    const { code, err } = await compareWith(tree, ...options)
    expect([code, err]).toEqual([0, expect.stringContaining('runs with its own')])

    rmSync(join(tree, 'test'), { recursive: true })
    const failed = await compareWith(tree, ...options)
    expect([failed.code, failed.err]).toEqual([2, expect.stringContaining(formerName)])
  })

  it('runs each scenario on the latest release', async ({ skip }) => {
    const tree = tempFolder()
    const archive = join(tempFolder(), 'release.tar')
    const git = spawnSync('git', ['archive', '--output', archive, PREVIOUS_RELEASE!], { cwd: ROOT })
    skip(git.status !== 0, 'the git history lacks the latest release')
    execFileSync('tar', ['-xf', archive, '-C', tree])
    const { report } = await compareWith(tree, '--seeds', '1')
    expect(report).toMatchObject({ failures: [] })
    expect(Object.values(report.scenarios).map(({ compared }) => compared)).toEqual([1, 1, 1, 1, 1])
  })

  it('refuses a folder that is no checkout, and a run without seeds', async () => {
    const noCheckout = await start('--against', tempFolder()).program.ended
    expect(noCheckout).toMatchObject({ code: 2, err: expect.stringContaining('is no checkout') })
    const noSeeds = await start('--against', ROOT, '--seeds', '0').program.ended
    expect(noSeeds).toMatchObject({ code: 2, err: expect.stringContaining('--seeds takes') })
  })

  it('removes its scratch copies after a signal', async () => {
    const { program, temporary } = start('--against', ROOT)
    const isBuilt = (name: string) => existsSync(join(temporary, name, 'dist'))
    await vi.waitUntil(() => readdirSync(temporary).some(isBuilt), { timeout: 120_000 })
    expect((await program.kill('SIGTERM')).code).toBe(143)
    expect(readdirSync(temporary)).toEqual([])
  })
})
