/** The bundle in `dist`: run `npm run build` first. */
import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ENTRIES } from './declarations.ts'
import { ROOT, filesBelow, read } from './sources.ts'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import '../support/refuse-warnings.ts'

const node = (...args: string[]) =>
  JSON.parse(execFileSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' }))
const loadedBy = (file: string): string[] => node('test/guards/loaded.js', join(ROOT, file))
/** The bundler names the source of each part of a file. */
const modulesIn = (text: string) => text.match(/(?<=^\/\/ )src\/.*/gm) ?? []

describe('the bundle', () => {
  it('has one copy of each module', () => {
    const modules = filesBelow('dist', '.js').flatMap(({ text }) => modulesIn(text))
    expect(modules).toContain('src/common/model/cluster-error.ts')
    expect(modules.length).toBe(new Set(modules).size)
  })

  it('is not built without the development dependencies, and the build says how to get them', () => {
    const alone = join(tempFolder(), 'run.mjs')
    copyFileSync(join(ROOT, 'tools/build/run.js'), alone)
    const { status, stderr } = spawnSync(process.execPath, [alone], { encoding: 'utf8' })
    expect([status, stderr]).toEqual([1, expect.stringContaining('npm ci --include=dev')])
  })

  it('does not call createRequire by its name, which webpack would replace', () => {
    const callers = filesBelow('dist', '.js').filter(({ text }) => /createRequire(\$\d+)?\(/.test(text))
    expect(callers.flatMap(({ text }) => modulesIn(text).slice(0, 1))).toEqual([])
  })

  it('has entry points that export the public names, and share their classes', () => {
    const files = ENTRIES.map((path) => path.replace('.d.ts', '.js'))
    const program = `
      import { ClusterError } from 'rx-cluster'
      import { openStore } from 'rx-cluster/raft'
      import { simulate } from 'rx-cluster/testing'
      const thrownBy = async (call) => { try { await call() } catch (error) { return error } }
      const errors = await Promise.all([openStore, simulate].map(thrownBy))
      const entries = await Promise.all(${JSON.stringify(files)}.map((file) => import('./' + file)))
      const names = entries.map((entry) => Object.entries(entry).map(([key, { name = '' }]) => [key, name]))
      const shared = errors.map((error) => error instanceof ClusterError)
      console.log(JSON.stringify({ shared, stack: errors[1].stack, names: names.map(Object.fromEntries) }))`
    const { shared, stack, names } = node('--input-type=module', '--eval', program)
    expect(shared).toEqual([true, true])
    expect(stack).toMatch(/at simulate \(.*dist\/.*\.js:\d+:\d{1,2}\)/)
    const declared = read('test/api/api.txt')
      .split(/^\/\/ dist.*/m)
      .slice(1)
    for (const [index, file] of files.entries()) {
      const values = declared[index]?.match(/(?<=^\/\/ value ).*/gm)
      expect(Object.keys(names[index]).toSorted(), file).toEqual(values)
      // The bundler appends $1 to a name that two modules use.
      expect(Object.values(names[index]).join(), file).not.toContain('$')
    }
  })

  it('loads a few files for rx-cluster: no transport, no addon, and no other entry point', () => {
    const loaded = loadedBy('dist/index.js')
    const own = loaded.filter((url) => url.includes('/dist/') && !url.includes('/node_modules/'))
    expect(own.length).toBeLessThan(6)
    const modules = own.flatMap((url) => modulesIn(readFileSync(new URL(url), 'utf8')))
    expect(modules).toContain('src/node/open-node.ts')
    const lazy = /^src\/(node\/transports\/(zmq|tls|nats)|testing|cli|raft\/store|nestjs|otel|socket-io)\//
    expect(modules.filter((path) => lazy.test(path))).toEqual([])
    expect(loaded.filter((url) => /\.node$|zeromq|@nats-io|^node:tls$/.test(url))).toEqual([])
  })

  it.each([['--version'], ['completion', 'bash']])('does not load the library for rx-cluster %s', (...args) => {
    const program = ['test/guards/loaded.js', join(ROOT, 'dist/cli/main.js'), ...args]
    const lines = execFileSync(process.execPath, program, { cwd: ROOT, encoding: 'utf8' }).trim().split('\n')
    expect(lines[0]).toMatch(/^\d+\.\d+\.\d+$|^# To complete/)
    expect(lines.at(-1)).toContain('dist/cli/program.js')
    expect(lines.at(-1)).not.toMatch(/chunks\/core|rxjs|io-ts/)
  })

  it('has its own copy of jsonc-parser with the licence, which only reading a config file loads', () => {
    const files = filesBelow('dist', '.js').filter(({ text }) => text.includes('function createScanner'))
    expect(files.map(({ text }) => /^\/\*! jsonc-parser[^]*Permission is hereby granted/.test(text))).toEqual([true])
    expect(loadedBy('dist/index.js').filter((url) => url.endsWith(files[0]!.path))).toEqual([])
    expect(filesBelow('dist', '.js').filter(({ text }) => text.includes('from "jsonc-parser"'))).toEqual([])
  })

  it('has no dynamic import in the core, which tsx would rewrite at every start', () => {
    expect(read('dist/chunks/core.js').match(/\bimport\(.*/g)).toBeNull()
  })

  it('loads the addon with the ZeroMQ transport', () => {
    const loaded = loadedBy('dist/transports/zmq/zmq-transport.js')
    expect(loaded.filter((path) => path.endsWith('.node'))).toHaveLength(1)
  })

  it('has each file that a tool imports by path: see FOR_TOOLS in tools/build/bundle.js', () => {
    const tools = filesBelow('tools', '.js')
    const named = tools.flatMap(({ text }) => text.match(/(?<=\.\.\/)dist\/[\w/-]+\.js/g) ?? [])
    expect(named).toContain('dist/base/seeded-random.js')
    expect(named.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
  })
})
