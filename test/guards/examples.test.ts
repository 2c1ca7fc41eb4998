/** The examples and tutorials: their index and their format. */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { format } from 'prettier'
import { describe, expect, it } from 'vitest'
import { documents, linksOf } from '../docs/documents.ts'
import { fencesOf } from '../docs/fences.ts'
import { ROOT, filesIn, read } from './sources.ts'

const usage = execFileSync(process.execPath, ['examples/run.js'], { cwd: ROOT, encoding: 'utf8' })
const listed = [...usage.matchAll(/^ {2}([\w-]+) +(.*)$/gm)]
const programs = listed.map(([, name]) => name!)

it('npm run example says what each program shows', () => {
  expect(programs).toContain('hello')
  for (const [, name, summary] of listed) expect(summary, name).toMatch(/^\w.*\.$/)
})

describe('examples/README.md', () => {
  const text = read('examples/README.md')
  const rows = [...text.matchAll(/^\| \[?`([^`]+)`/gm)].map(([, name]) => name!)
  const files = filesIn('examples').map((path) => path.slice('examples/'.length))

  it('lists every program and folder, and every module that is not part of one program', () => {
    const tools = new Set(['README.md', 'run.js', 'tsconfig.json'])
    const tops = new Set(files.map((path) => path.replace(/\/.*/, '/')))
    const names = [...tops].map((top) =>
      programs.includes(top.slice(0, -1)) ? top.slice(0, -1) : top,
    )
    const protocols = files.filter((path) =>
      /^(consensus|leader-election|quorum)\/(?!main)/.test(path),
    )
    const expected = [...names, ...protocols].filter((name) => !tools.has(name))
    expect(rows.toSorted()).toEqual(expected.toSorted())
  })

  it('links only to files that exist', () => {
    const links = linksOf({ path: 'examples/README.md', text })
    expect(links.filter(({ path }) => !existsSync(join(ROOT, path)))).toEqual([])
  })
})

const TUTORIALS = documents().filter(({ path }) =>
  /^README\.md$|\/(tour|paxos|raft-as-streams|first-\w+)\.md$/.test(path),
)
const PAGES = [...TUTORIALS, ...documents().filter(({ path }) => /\/(browsers|write-a-transport)\.md$/.test(path))]

it.each(PAGES)('the code of $path is formatted like the source', async ({ path, text }) => {
  const options = { ...JSON.parse(read('package.json')).prettier, parser: 'typescript' }
  const blocks = fencesOf(text).filter(({ info }) => /^(js|ts|typescript)\b/.test(info))
  expect(blocks).not.toEqual([])
  for (const { body, line } of blocks) {
    expect(`${body}\n`, `${path}:${line}`).toBe(await format(body, options))
  }
})

/** What sh, cmd.exe and PowerShell 7 do not all run alike. */
const NOT_PORTABLE = {
  'a glob': /\*/,
  'a comment': /(^|\s)#/,
  'a variable': /(^|&& )\w+=|[$%]/,
  'single quotes': /^[^"]*("[^"]*"[^"]*)*'[^"]*$/,
  'a program that not every system has': /(^|&& )(?!(node|npm|npx|scp|cd|mkdir) )/,
  'an option or a slash after mkdir': /mkdir \S*[/-]/,
}

it.each(TUTORIALS)('the commands of $path work in every shell', ({ text }) => {
  const fenced = fencesOf(text).flatMap(({ info, body }) => (info === 'sh' ? body.split('\n') : []))
  const prose = text.replaceAll(/^```[^]*?^```/gm, '')
  const inline = prose.match(/(?<=`)(?:\w+=\S+ )?(?:node|npm|npx|cp|kill|rm|mkdir) [^`\n]+(?=`)/g) ?? []
  const problems = [...fenced, ...inline].flatMap((line) =>
    Object.entries(NOT_PORTABLE).flatMap(([problem, pattern]) => (pattern.test(line) ? `${line}: ${problem}` : [])),
  )
  expect(fenced).not.toEqual([])
  expect(problems).toEqual([])
})

it('the README installs the tarball of this version', () => {
  expect(read('README.md')).toContain(`/rx-cluster-${JSON.parse(read('package.json')).version}.tgz `)
})
