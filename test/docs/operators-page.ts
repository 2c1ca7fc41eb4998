/** The page `docs/protocols/operators.md`, made from the docstrings of `src/operators`. */
import { type OperatorSource, camelCase } from './operator-sources.ts'

const HEAD = `# Operators

Operators keep their state per subscription, and throw \`INVALID_ARGUMENT\` for an invalid argument. A
\`mailbox\` is a node, a [channel](node.md#channels) or the result of \`typed\`. In the examples, \`Vote\` is a schema,
\`save\` returns a promise, and \`z\` is zod. The [gallery](../marbles/README.md) explains the diagrams.

This page is generated from the docstrings, which also have the types, the edge cases and the sources.
Your editor shows them.

Schemas must be synchronous. One that throws or returns a promise rejects that message, and the
first promise causes a process warning. For the results of a handler, see
[What a handler returns](../services/requests.md#what-a-handler-returns).
`
const COLUMNS_MAX = 100

/**
 * Renders the page.
 *
 * @throws Error if a docstring is missing
 */
export function operatorsPage(sources: readonly OperatorSource[]): string {
  const groups = new Set(sources.map(({ group }) => group))
  const contents = [...groups].map((group) => {
    const names = sources.filter((one) => one.group === group).map(({ name }) => camelCase(name))
    return `- ${group}: ${names.map((name) => `[\`${name}\`](#${name.toLowerCase()})`).join(', ')}`
  })
  const sections = sources.map(({ name, text }) => section(camelCase(name), text))
  const list = contents.flatMap((line) => wrap(line, '  ')).join('\n')
  return [HEAD, list, '', ...sections].join('\n')
}

/** `groupByPeer` → `group-by-peer`. */
export function kebabCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

function section(name: string, text: string): string {
  const found = new RegExp(
    String.raw`/\*\*((?:(?!\*/)[\s\S])*)\*/\nexport function ${name}\b`,
  ).exec(text)
  if (found === null) throw new Error(`${name} has no docstring`)
  const { description, tags } = parseDocstring(found[1] ?? '')
  const params = tags.filter(({ tag }) => tag === 'param').map(({ body }) => body.split(/\s/)[0])
  const { summary, picture, usage, behaviour } = partsOf(description.trim(), name)
  const call = `\`${name}(${params.join(', ')})\``
  const sentence = `${call} ${summary.charAt(0).toLowerCase()}${summary.slice(1)}`
  const opening = wrap(sentence.replaceAll('\n', ' ')).join('\n')
  return [`## ${name}`, opening, picture, usage, behaviour, ...options(text)].join('\n\n') + '\n'
}

/** The summary, the usage, the picture of the marble test, and the first paragraph after that test. */
function partsOf(description: string, name: string) {
  const parts = /^([^]+?)\n\n(```ts usage\n(?:.*\n)+?```)\n\n```marbles\n# (.*)\n(?:.*\n)+?```\n\n((?:.+\n?)+)/
  const [found, summary = '', usage, title, behaviour = ''] = parts.exec(description) ?? []
  if (found === undefined) throw new Error(`${name} has no usage before its marble test`)
  const picture = `![${title}](../marbles/docstrings/${kebabCase(name)}.svg)`
  return { summary, picture, usage, behaviour: behaviour.trim() }
}

interface Tag {
  readonly tag: string
  /** Its lines. */
  readonly body: string
}

function parseDocstring(raw: string): { description: string; tags: readonly Tag[] } {
  const lines = raw.split('\n').map((line) => line.replace(/^ \* ?/, ''))
  const first = lines.findIndex((line) => /^@\w/.test(line))
  const description = (first < 0 ? lines : lines.slice(0, first)).join('\n')
  const tags: { tag: string; body: string }[] = []
  for (const line of first < 0 ? [] : lines.slice(first)) {
    const [, tag, body = ''] = /^@(\w+)\s*(.*)$/.exec(line) ?? []
    const last = tags.at(-1)
    if (tag !== undefined) tags.push({ tag, body })
    else if (last !== undefined) last.body += `\n${line}`
  }
  return { description, tags }
}

/** The members of each exported `…Options` interface, with their docstrings. */
function options(text: string): readonly string[] {
  const interfaces = /export interface (\w+Options)\b[^{]*\{\n([\s\S]*?)\n\}/g
  return [...text.matchAll(interfaces)].flatMap(([, name = '', body = '']) => {
    const members = body.matchAll(/(?:\/\*\*([\s\S]*?)\*\/\s*)?readonly (\w+\??):\s+(.+)/g)
    const items = [...members].flatMap(([, doc = '', key = '', type = '']) => {
      const lines = doc.split('\n').map((line) => line.replace(/^\s*\* ?/, '').trim())
      const split = lines.findIndex((line) => line.startsWith('- '))
      const prose = (split < 0 ? lines : lines.slice(0, split)).join(' ').trim()
      const shown = type.replace(/ \| undefined$/, '')
      const item = wrap(`- \`${key}: ${shown}\`${prose === '' ? '' : `: ${prose}`}`, '  ')
      const values = (split < 0 ? [] : lines.slice(split)).filter((line) => line !== '')
      return [...item, ...bullets(values).flatMap((line) => wrap(`  ${line}`, '    '))]
    })
    return items.length === 0 ? [] : [`\`${name}\`:`, items.join('\n')]
  })
}

/** Joins the continuation lines of list items. */
function bullets(lines: readonly string[]): readonly string[] {
  const items: string[] = []
  for (const line of lines) {
    if (line.startsWith('- ') || items.length === 0) items.push(line)
    else items.push(`${items.pop()} ${line}`)
  }
  return items
}

/** Breaks a line at spaces, outside of code. */
function wrap(line: string, indent = ''): readonly string[] {
  const lines: string[] = []
  const lead = /^ */.exec(line)?.[0] ?? ''
  let current = lead
  for (const word of line.trim().match(/(?:`[^`]*`|\S)+/g) ?? []) {
    const longer = current.trim() === '' ? `${current}${word}` : `${current} ${word}`
    if (longer.length > COLUMNS_MAX && current.trim() !== '') {
      lines.push(current)
      current = `${indent}${word}`
    } else {
      current = longer
    }
  }
  return [...lines, current]
}
