/** `docs/reference/exports.md` lists every export, with a link to its place in the manual. */
import { join, posix } from 'node:path'
import { expect, it } from 'vitest'
import { ENTRIES } from '../guards/declarations.ts'
import { ROOT, read } from '../guards/sources.ts'
import { anchorsOf } from './documents.ts'

const PATH = 'docs/reference/exports.md'
const LINK = /\[`(\w+)`\]\((\S+?)\)/g
const PAGE = read(PATH)

it('lists every function, class and constant under its entry point, and nothing else', async () => {
  const listed: string[] = []
  let entry = ''
  const names = PAGE.slice(PAGE.indexOf('\n## '))
  for (const [, name = ''] of names.matchAll(/`([^`]+)`/g)) {
    if (name.startsWith('rx-cluster')) entry = name.split('/')[1] ?? 'index'
    else listed.push(`${entry} ${name}`)
  }
  const exported = ENTRIES.map((path) => posix.basename(path, '.d.ts')).map(async (one) =>
    Object.keys(await import(join(ROOT, `src/${one}.ts`))).map((name) => `${one} ${name}`),
  )
  expect(listed.toSorted()).toEqual((await Promise.all(exported)).flat().toSorted())
})

it('links each name to a section that mentions it', () => {
  const misled = [...PAGE.matchAll(LINK)].filter(([, name, link = '']) => {
    const [file = '', anchor] = link.split('#')
    const text = read(posix.join(PATH, '..', file))
    const section = anchor ? text.split(/^(?=##+ )/m).find((one) => anchorsOf(one).has(anchor)) : text
    return !new RegExp(String.raw`\b${name}\b`).test(section ?? '')
  })
  expect(misled.map(([, name]) => name)).toEqual([])
})
