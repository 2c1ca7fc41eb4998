/** `docs/protocols/operators.md` has what the docstrings of the operators have. */
import { expect, it } from 'vitest'
import { filesIn } from '../guards/sources.ts'
import { kebabCase, operatorsPage } from './operators-page.ts'
import { OPERATOR_SOURCES as sources, camelCase } from './operator-sources.ts'

it('docs/protocols/operators.md is up to date: if not, run this file with -u', async () => {
  await expect(operatorsPage(sources)).toMatchFileSnapshot('../../docs/protocols/operators.md')
})

it('every operator has a picture, and a usage', () => {
  const sections = operatorsPage(sources).split(/^## /m).slice(1)
  expect(sections).toHaveLength(sources.length)
  const usage = /^!\[.+\]\(.+\.svg\)\n\n```ts usage\n(?:.*\n)+?```$/m
  expect(sections.filter((text) => !usage.test(text))).toEqual([])
})

it('every file of src/operators is in a group of src/index.ts', () => {
  const files = filesIn('src/operators').filter((path) => !path.includes('/internal/'))
  expect(sources.map(({ path }) => path)).toEqual(expect.arrayContaining([...files]))
})

it('an operator without a docstring or a usage is an error', () => {
  const bare = { path: '', name: 'to-peer', group: 'Send', text: 'export function toPeer(): void {\n}' }
  expect(() => operatorsPage([bare])).toThrow('toPeer has no docstring')
  const plain = { ...bare, text: `/** Sends. */\n${bare.text}` }
  expect(() => operatorsPage([plain])).toThrow('toPeer has no usage')
})

it('names of files and of operators', () => {
  expect(camelCase('group-by-peer')).toBe('groupByPeer')
  expect(kebabCase('groupByPeer')).toBe('group-by-peer')
})
