/** The documents: what they name exists, and their links work. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT, filesBelow } from './sources.ts'
import { DEFAULT_LIMITS, IDLE_MS } from '../../src/common/model/limits.ts'
import { ERROR_CODES } from '../../src/common/model/cluster-error.ts'
import { anchorsOf, documents, linksOf, manual, withoutFences } from '../docs/documents.ts'

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const { scripts, ...manifest } = JSON.parse(read('package.json')) as Record<
  string,
  Record<string, string>
>
const NOTES = filesBelow('src', 'README.md')
const TOOLS = ['tools/bench/README.md', 'tools/faults/README.md'].map((path) => ({ path, text: read(path) }))
const DOCUMENTS = [...documents(), ...NOTES, ...TOOLS]
const DECISIONS = DOCUMENTS.filter(({ path }) => /^docs\/appendix\/decisions\/\d/.test(path))

describe('docs/README.md', () => {
  it('links to every document for users', () => {
    const links = linksOf({ path: 'docs/README.md', text: read('docs/README.md') })
    const linked = new Set(links.map(({ path }) => path))
    const pages = DOCUMENTS.filter(({ path }) => /^docs\/[\w-]+\/[\w-]+\.md$/.test(path))
    expect(pages.map(({ path }) => path).filter((path) => !linked.has(path))).toEqual([])
  })
})

describe.each(DOCUMENTS)('$path', (document) => {
  const { text } = document

  it('links only to files and headings that exist', () => {
    const broken = linksOf(document).filter(({ path: to, anchor }) => {
      if (!existsSync(join(ROOT, to))) return true
      return anchor !== undefined && !anchorsOf(read(to)).has(anchor)
    })
    expect(broken).toEqual([])
  })

  it('names only commands, benchmarks and fault scenarios that exist', () => {
    const named = [...text.matchAll(/npm run (?:-s )?([a-z:-]+)(?: -- ([a-z][a-z-]*))?/g)]
    const missing = named.filter(([, script = '', argument]) => {
      if (scripts?.[script] === undefined) return true
      if (argument === undefined) return false
      if (script === 'bench') return !read('tools/bench/run.js').includes(`/${argument}'`)
      return script === 'faults' && !existsSync(join(ROOT, 'tools/faults', argument))
    })
    expect(missing.map(([command]) => command)).toEqual([])
  })
})

describe('the manual', () => {
  it('has at most 55,000 words', () => {
    expect(manual().flatMap(({ text }) => text.match(/\S+/g) ?? []).length).toBeLessThanOrEqual(55_000)
  })

  it('has the pages and headings that messages, docstrings and examples name', () => {
    const files = ['src', 'examples', 'tools'].flatMap((folder) => filesBelow(folder, ''))
    const named = files
      .filter(({ path }) => !path.endsWith('upgrade/samples.js'))
      .flatMap(({ text }) => text.match(/\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? [])
    expect(named).toContain('docs/start/essentials.md#await-a-call')
    const broken = named.filter((link) => {
      const [path = '', anchor] = link.split('#')
      return !existsSync(join(ROOT, path)) || (anchor !== undefined && !anchorsOf(read(path)).has(anchor))
    })
    expect(broken).toEqual([])
  })

  it('has no indented samples, which are neither highlighted nor compiled: fence them', () => {
    const pages = DOCUMENTS.filter(({ path }) => /^docs\/(?!marbles\/)/.test(path))
    const indented = pages.flatMap(({ path, text }) =>
      (withoutFences(text).match(/(?<=\n\n|^#.*\n)(?: {4}|\t).*\S/gm) ?? []).map((line) => `${path}: ${line.trim()}`),
    )
    expect(indented).toEqual([])
  })

  it('names earlier releases only in versions.md', () => {
    const releases: string[] = read('docs/appendix/versions.md').match(/(?<=^\| )[\d.]+(?= \| `)/gm) ?? []
    expect(releases).toContain('0.1.0')
    const pages = DOCUMENTS.filter(
      ({ path }) =>
        /^docs\/.+\//.test(path) && path !== 'docs/appendix/versions.md',
    )
    const named = pages.flatMap(({ path, text }) =>
      (text.match(/\d+(\.\d+)+/g) ?? [])
        .filter((number) => releases.includes(number))
        .map((release) => `${path} names ${release}`),
    )
    expect(named).toEqual([])
  })
})

describe('the decisions and the notes beside the code', () => {
  const paths = [...DECISIONS, ...NOTES].map(({ path }) => path)

  it.each(paths)('%s names only source files and folders that exist', (page) => {
    const named = read(page).match(/(?<=`)([\w/-]+\.ts|\w+\/[\w/-]+(\/|\.md))(?=`)/g) ?? []
    const tops = ['', page === 'src/raft/README.md' ? 'src/raft/replication' : 'src']
    expect(named.filter((path) => !tops.some((top) => existsSync(join(ROOT, top, path))))).toEqual([])
  })

  it('src/README.md links to all other notes', () => {
    const linked = new Set(linksOf({ path: 'src/README.md', text: read('src/README.md') }).map(({ path }) => path))
    expect(NOTES.map(({ path }) => path).filter((path) => !linked.has(path))).toEqual(['src/README.md'])
  })
})

describe('docs/reference/errors.md', () => {
  it('has a row for every error code, and for no other', () => {
    const tables = read('docs/reference/errors.md').match(/^\| Code \|.*\n(?:\|.*\n)+/gm) ?? []
    const codes = tables.flatMap((table) => table.match(/(?<=^\| `)\w+/gm) ?? [])
    expect(codes.toSorted()).toEqual(ERROR_CODES.toSorted())
  })

  it('every code is used somewhere', () => {
    const sources = filesBelow('src', '.ts').filter(
      ({ path }) => !path.endsWith('cluster-error.ts'),
    )
    const unused = ERROR_CODES.filter(
      (code) => !sources.some(({ text }) => text.includes(`'${code}'`)),
    )
    expect(unused).toEqual([])
  })
})

describe('docs/reference/config.md', () => {
  it('lists every key with its default', () => {
    const rows = [
      ...sectionOf('docs/reference/config.md', 'Settings').matchAll(
        /^\| `(\w+)` \| `?("?[^|`]+"?)`? \|/gm,
      ),
    ]
    const listed = Object.fromEntries(rows.map(([, key, value = '']) => [key, parsed(value)]))
    expect(listed).toEqual({ ...DEFAULT_LIMITS, connect: 'eager', idleMs: IDLE_MS, cluster: 'default', insecure: false })
  })
})

describe('docs/protocols/node.md', () => {
  it('lists every reason of a dead letter', () => {
    const [, section = ''] = read('docs/protocols/node.md').split(
      '## Reasons of a dead letter',
    )
    const [table = ''] = section.split('\n## ')
    const source = read('src/common/model/dead-letter.ts').split('export type DeadReason')[1] ?? ''
    const reasons = [...(source.split('\n\n')[0] ?? '').matchAll(/\| '([a-z-]+)'/g)]
    expect(namesOf(table)).toEqual(reasons.map(([, reason]) => reason))
  })
})

describe('docs/reference/metrics.md', () => {
  it('lists every event', () => {
    const [, section = ''] = read('docs/reference/metrics.md').split('## Node events')
    const [table = ''] = section.split('\n## ')
    const events = [...read('src/common/model/node-event.ts').matchAll(/type: '([a-z-]+)'/g)]
    expect(namesOf(table)).toEqual(events.map(([, name]) => name))
  })
})

describe('tools/faults/README.md', () => {
  it('lists every scenario', () => {
    const [, names = ''] = /const NAMES = \[([\s\S]*?)\n\]/.exec(read('tools/faults/run.js')) ?? []
    const scenarios = [...names.matchAll(/'([a-z-]+)'/g)].map(([, name]) => name)
    const table = [
      ...sectionOf('tools/faults/README.md', 'Scenarios').matchAll(/^\| `([a-z-]+)/gm),
    ]
    expect(table.map(([, name]) => name).toSorted()).toEqual(scenarios.toSorted())
  })
})

describe('docs/appendix/decisions', () => {
  const numbers = new Set([...DECISIONS, ...NOTES].flatMap(({ text }) => text.match(/(?<=^#+ D-)\d{3}/gm) ?? []))

  it('sources and documents cite only those, and the ones beside the code', () => {
    const files = [...filesBelow('src', '.ts'), ...DOCUMENTS]
    const cited = files.flatMap(({ text }) => text.match(/D-\d{3}/g) ?? [])
    expect(cited.filter((name) => !numbers.has(name.slice(2)))).toEqual([])
  })
})

describe('package.json', () => {
  it('has just the dependencies of D-013', () => {
    const decision = read('docs/appendix/decisions/013-dependencies.md')
    const dependencies = Object.keys(manifest['dependencies'] ?? {})
    expect(dependencies.filter((name) => !decision.includes(`\`${name}\``))).toEqual([])
    // Only `rxjs` is installed with the package.
    const peers = Object.keys(manifest['peerDependencies'] ?? {}).filter((name) => name !== 'rxjs')
    expect(manifest['peerDependenciesMeta']).toEqual(
      Object.fromEntries(peers.map((name) => [name, { optional: true }])),
    )
    expect(manifest['engines']).toEqual({ node: '>=20.19' })
  })

  it('and its lockfile names no host', () => {
    const lock = read('package-lock.json')
    expect(lock).not.toMatch(/"resolved"/)
    expect(lock).toContain('darwin')
  })
})

function sectionOf(path: string, heading: string): string {
  return (
    read(path)
      .split('\n## ')
      .find((section) => section.startsWith(`${heading}\n`)) ?? ''
  )
}

/** The names in the first column of a table, without its head. */
function namesOf(table: string): readonly string[] {
  return [...table.matchAll(/^\| `([a-z-]+)` \|/gm)]
    .map(([, name = '']) => name)
    .filter((name) => name !== 'type')
}

/** A default as the table has it: `64 MiB`, `30,000`, `"drop-newest"`. */
function parsed(text: string): unknown {
  const [, mebibytes] = /^(\d+) MiB$/.exec(text) ?? []
  if (mebibytes !== undefined) return Number(mebibytes) * 2 ** 20
  if (text === 'no limit') return Number.MAX_SAFE_INTEGER
  return JSON.parse(text.replaceAll(',', ''))
}
