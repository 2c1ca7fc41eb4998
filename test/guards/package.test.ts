/** The package: what is packed, what the lockfile holds, and no trace of a machine. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import { describe, expect, it } from 'vitest'
import { linksOf } from '../docs/documents.ts'
import { ENTRIES } from './declarations.ts'
import { ROOT, filesIn, read, withoutComments } from './sources.ts'

interface Manifest {
  readonly type?: string
  readonly types?: string
  readonly files?: readonly string[]
  readonly exports?: Readonly<Record<string, string | Readonly<Record<string, string>>>>
  readonly bin?: Readonly<Record<string, string>>
}
interface Lock {
  readonly packages: Readonly<Record<string, Readonly<Record<string, unknown>>>>
}

const MANIFEST = JSON.parse(read('package.json')) as Manifest & Readonly<Record<string, unknown>>
const LOCK = JSON.parse(read('package-lock.json')) as Lock
/** What package.json and the lockfile's own entry both say. */
const SHARED_FIELDS = ['name', 'version', 'engines', 'dependencies', 'devDependencies'] as const
const PACKED_FOLDERS = ['docs/', 'examples/README.md', 'examples/board/', 'examples/browsers/', 'examples/consensus/election.ts', 'examples/consensus/rounds.ts', 'examples/deploy/', 'examples/jobs/', 'examples/raft', 'examples/searches/', 'examples/services/', 'examples/state/', 'examples/transport/', 'marbles/']
const PACKED_FILES =
  /^(?:LICENSE|(?:README|CHANGELOG|CONTRIBUTING|SECURITY)\.md|(?:package|config\.schema)\.json)$/
/** Homes and workplaces at the beginning of a path, and hosts of registries. */
const MACHINE = /(?:^|[^\w./@-])\/(?:work|root|home|Users)[/]\w/
const REGISTRY = /\bregistry[.][\w-]+[.]|\b(?:npm)(?:mirror|js[.]org)|\b(?:arti)factory|\b(?:jf)rog/

function run(command: string, ...args: readonly string[]): string {
  // On Windows, npm is a batch file, which only a shell can start.
  const { stdout, status } = spawnSync([command, ...args].join(' '), { cwd: ROOT, encoding: 'utf8', shell: true })
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${status}`)
  return stdout
}

/** What git tracks or would track. */
function tracked(): readonly string[] {
  const paths = run('git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard')
  return [...new Set(paths.split('\0'))].filter(
    (path) => path !== '' && existsSync(join(ROOT, path)),
  )
}

/** Returns the lines of a text that name a machine or a registry. */
function machineMentions(text: string): readonly string[] {
  const lines = text.split('\n')
  return lines.flatMap((line, index) =>
    MACHINE.test(line) || REGISTRY.test(line) ? [`${index + 1} ${line.trim()}`] : [],
  )
}

describe('the tarball', () => {
  // The cmd.exe of Wine prints a comment of npm.cmd before the JSON.
  const printed = run('npm', 'pack', '--dry-run', '--json', '--ignore-scripts')
  const [pack] = JSON.parse(printed.slice(printed.indexOf('['))) as [
    { readonly files: readonly { readonly path: string }[] },
  ]
  const packed = pack.files.map(({ path }) => path)

  it('holds dist, the documents, and what npm always packs', () => {
    const others = packed.filter((path) => !path.startsWith('dist/'))
    const unexpected = others.filter(
      (path) =>
        !PACKED_FILES.test(path) && !PACKED_FOLDERS.some((folder) => path.startsWith(folder)),
    )
    expect(unexpected).toEqual([])
  })

  it('holds the page of the dashboard, the completion scripts, and only the declarations that an entry point reaches', () => {
    const reached = new Set(ENTRIES)
    for (const path of reached) {
      const imports = withoutComments(read(path)).matchAll(/['"](\.[^'"]*)\.ts['"]/g)
      for (const [, to] of imports) reached.add(posix.join(path, '..', `${to}.d.ts`))
    }
    const scripts = ['bash', 'fish', 'zsh'].map((shell) => `dist/cli/completion.${shell}`)
    const page = ['LICENSES.txt', 'icon.svg', 'index.html', 'page.css']
    const others = packed.filter((path) => path.startsWith('dist/') && !path.endsWith('.js'))
    expect(others.toSorted()).toEqual(
      [...reached, ...scripts, ...page.map((name) => `dist/dashboard/page/${name}`)].toSorted(),
    )
  })

  it('holds only the modules that an entry point or a worker reaches, and all of them', () => {
    const entries = Object.values(MANIFEST.exports ?? {}).flatMap((entry) => (typeof entry === 'string' ? [] : Object.values(entry)))
    const programs = packed.filter((path) => /(worker|^dist\/dashboard\/page\/\w+)\.js$/.test(path))
    const roots = [...entries, ...Object.values(MANIFEST.bin ?? {}), ...programs].filter((path) => path.endsWith('.js'))
    const reached = new Set(roots.map((path) => posix.normalize(path)))
    for (const path of reached) {
      for (const [, to] of read(path).matchAll(/\b(?:from |import |import\()"(\.[^"]*\.js)"/g)) reached.add(posix.join(path, '..', to!))
    }
    const modules = packed.filter((path) => path.startsWith('dist/') && path.endsWith('.js'))
    expect(modules.toSorted()).toEqual([...reached].toSorted())
  })

  it('holds no declaration of Flow, which would bring in those of all its parts', () => {
    expect(packed).toContain('dist/services/flow/publish.d.ts')
    expect(packed).not.toContain('dist/services/flow/flow.d.ts')
  })

  it('has every file that its documents link to', () => {
    // A document may link to a folder.
    const folders = packed.flatMap((path) =>
      [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index + 1)),
    )
    const present = new Set([...packed, ...folders])
    const inside = packed.filter((path) => path.endsWith('.md')).map((path) => ({ path, text: read(path) }))
    expect(inside.map(({ path }) => path)).toContain('docs/reference/config.md')
    const missing = inside.flatMap((document) =>
      linksOf(document)
        .map(({ path }) => path)
        .filter((path) => !present.has(path))
        .map((path) => `${document.path}: ${path}`),
    )
    expect(missing).toEqual([])
  })

  it('holds the pictures that its documents show, and no gallery: see `files` in package.json', () => {
    const shown = packed
      .filter((path) => path.endsWith('.md'))
      .flatMap((path) => linksOf({ path, text: read(path) }).map((link) => link.path))
    const isPicture = (path: string) => /^docs\/marbles\/.*\.svg$/.test(path)
    expect(new Set(packed.filter(isPicture))).toEqual(new Set(shown.filter(isPicture)))
    expect(packed).not.toContain('marbles/README.md')
  })

  it('holds every file that exports and bin name; types come first', () => {
    expect(MANIFEST).toMatchObject({
      type: 'module',
      sideEffects: false,
      main: './dist/index.js',
      types: './dist/index.d.ts',
    })
    const entries = Object.values(MANIFEST.exports ?? {})
    const targets = entries.flatMap((entry) =>
      typeof entry === 'string' ? entry : Object.values(entry),
    )
    const named = [...targets, ...Object.values(MANIFEST.bin ?? {})].map((path) => path.slice(2))
    expect(named).toContain('dist/index.js')
    expect(named).toContain('dist/testing.js')
    expect(named.filter((path) => !packed.includes(path))).toEqual([])
    for (const entry of entries) {
      if (typeof entry !== 'string') expect(Object.keys(entry)[0]).toBe('types')
    }
  })

  it('has types for module resolutions that do not read exports', () => {
    const { main, types, typesVersions } = MANIFEST
    const { '.': root, ...others } = MANIFEST.exports ?? {}
    expect({ types, default: main }).toEqual(root)
    const typesOf = Object.entries(others).flatMap(([name, entry]) =>
      typeof entry === 'string' ? [] : [[name.slice(2), [entry['types']]]],
    )
    expect(typesVersions).toEqual({ '*': Object.fromEntries(typesOf) })
  })

  it('is imported by a bundle of CommonJS, which has no import.meta.url', () => {
    const library = filesIn('src').filter((path) => !/^src\/(cli|dashboard\/(server|page))\//.test(path))
    const readers = library.filter((path) =>
      /^(?! *\/?\*).*import\.meta\.url(?!\))/m.test(read(path)),
    )
    expect(readers).toEqual(['src/testing/library-folder.ts'])
  })

  it('has a command that a shell can run', () => {
    for (const path of Object.values(MANIFEST.bin ?? {})) {
      expect(read(path)).toMatch(/^#!.*\bnode\n/)
    }
  })
})

describe('an installation', () => {
  it('runs no script of this package, and only that of zeromq among its dependencies', () => {
    const scripts = Object.keys(MANIFEST['scripts'] as object)
    // `prepare` builds a clone or a git dependency, and never runs for a tarball.
    const hooks = /^(?:(?:pre|post)?install|prepublish|dependencies)$/
    expect(scripts.filter((name) => hooks.test(name))).toEqual([])
    const installed = Object.entries(LOCK.packages).filter(([, { dev }]) => dev !== true)
    const withScript = installed.filter(([, entry]) => entry['hasInstallScript'] === true)
    expect(withScript.map(([path]) => path)).toEqual(['node_modules/zeromq'])
  })
})

describe('the lockfile', () => {
  it('has a hash for every package', () => {
    const packages = Object.entries(LOCK.packages).filter(([path]) => path !== '')
    expect(packages.filter(([, { integrity }]) => typeof integrity !== 'string')).toEqual([])
  })

  it('says what package.json says', () => {
    const own = LOCK.packages[''] ?? {}
    for (const key of SHARED_FIELDS) expect(own[key], key).toEqual(MANIFEST[key])
    expect(own['peerDependencies']).toEqual(MANIFEST['peerDependencies'])
  })
})

describe('the repository', () => {
  it('names no machine and no registry', () => {
    const found = tracked().flatMap((path) =>
      machineMentions(read(path)).map((mention) => `${path}:${mention}`),
    )
    expect(found).toEqual([])
  })

  it('would be found out', () => {
    const [work, host] = ['work', 'example.org']
    expect(machineMentions(`a\nread('/${work}/shared/a.md')`)).toEqual([
      `2 read('/${work}/shared/a.md')`,
    ])
    expect(machineMentions(`https://registry.${host}/`)).toHaveLength(1)
    expect(machineMentions("import './commands/work/a.ts' // tcp://root/ and ../home/x")).toEqual(
      [],
    )
  })
})

it('accepts any Nest, NATS client or Socket.IO, since npm refuses a conflict even of an optional peer', () => {
  const peers = Object.entries(MANIFEST['peerDependencies'] as Record<string, string>)
  const ranges = peers.filter(([name]) => /^(@nestjs|@nats-io|socket\.io)/.test(name)).map(([, range]) => range)
  expect(ranges).toEqual(['*', '*', '*', '*', '*', '*'])
})

it('test/nestjs, except for internals, imports the package by its name, because check:package runs it on each major of Nest', () => {
  const importing = filesIn('test/nestjs')
    .filter((path) => !path.startsWith('test/nestjs/internals/'))
    .filter((path) => /from '\.\.\/(?!\.\.\/tools\/harness\/|support\/(refuse-)?warnings)/.test(read(path)))
  expect(importing).toEqual([])
})
