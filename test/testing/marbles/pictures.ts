/** The content of `docs/marbles`: a picture of each marble test, their legend, and the gallery. */
import { readFileSync, readdirSync } from 'node:fs'
import type { MarbleTest } from '../../../src/testing/marbles/marble-test.ts'
import { OPERATOR_SOURCES } from '../../docs/operator-sources.ts'
import { callTextOf, remarksOf } from './calls.ts'
import { parseMarbleTests } from '../../../src/testing/marbles/parse.ts'
import { renderMarbleTest } from '../../../src/testing/marbles/render.ts'
import { renderSvg } from '../../../src/testing/marbles/svg/render-svg.ts'

/** A file in `docs/marbles` with its content. */
export interface Page {
  readonly path: string
  readonly text: string
}

/** The folder of the pictures. */
export const PICTURES = 'docs/marbles/'

const ROOT = new URL('../../../', import.meta.url)
const SLUG_MAX = 64
/** Outside `docs`, because the package has only the pictures that the manual shows. */
export const GALLERY = 'marbles/README.md'
const GALLERY_HEAD = `# Marble gallery

The [legend](../${PICTURES}README.md) explains the symbols.
`
const LEGEND = `# Marble diagrams

These diagrams are generated from the [marble tests](../testing/marbles.md#marble-files) by
\`npm run marbles -- --svg\`. Time runs from left to right, in milliseconds. In the repository,
[marbles/](../../marbles/) has a gallery with the diagram of every test.

| Symbol | Meaning |
|---|---|
| Circle | A value, named in the legend; a capital is the same message in another envelope |
| Red circle | An error reply |
| Crossed-out circle | A dead letter, or a dropped, rejected or failed value |
| Green, red or amber square | A link or peer that is up, down or uncertain |
| Indigo square | A protocol frame |
| Stacked marbles | Simultaneous values, from top to bottom |
| Vertical bar, cross | Completion; an error or failed receipt |
| Dotted line, gap | No subscriber; a crashed or paused node |
| \`//\` | Skipped idle time |
| Box | The operator, with inputs above and outputs below |
| Arrow | A message, dashed if it becomes a dead letter; omitted beyond twelve messages |
| Coloured bar | The current leader, thick on its own lane; a white marble means no leader |
| Grey bar, shaded band | A subscription; a fault |
`

/** Returns the paths of all marble files. */
export function marbleFiles(): readonly string[] {
  return readdirSync(new URL('marbles/', ROOT), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.txt'))
    .map((name) => `marbles/${name.replaceAll('\\', '/')}`)
    .toSorted()
}

/** Returns every marble test that has a picture. */
export function picturedTests(): readonly MarbleTest[] {
  const inFiles = marbleFiles().flatMap((path) =>
    parseMarbleTests(readFileSync(new URL(path, ROOT), 'utf8'), path).map(({ test }) => test),
  )
  return [...inFiles, ...docstringTests().map(({ test }) => test)]
}

/** Returns the gallery, and then all files of the folder. */
export function pages(): readonly Page[] {
  const chapters = marbleFiles().map((path) => {
    const name = path.slice('marbles/'.length, -'.txt'.length)
    return { name, pictures: picturesOf(readFileSync(new URL(path, ROOT), 'utf8'), path, name) }
  })
  const sections = chapters.map(({ name, pictures }) => {
    const images = pictures.map(({ title, path }) => `![${plain(title)}](../${path})`)
    return [`## ${name}`, `[${name}.txt](${name}.txt)`, ...images].join('\n\n')
  })
  const contents = chapters.map(({ name, pictures }) => {
    const count = pictures.length === 1 ? 'one picture' : `${pictures.length} pictures`
    return `- [${name}](#${anchorOf(name)}): ${count}`
  })
  const legend = { path: `${PICTURES}README.md`, text: LEGEND }
  const gallery = {
    path: GALLERY,
    text: `${GALLERY_HEAD}\n${contents.join('\n')}\n\n${sections.join('\n\n')}\n`,
  }
  const pictures = [...chapters.flatMap((chapter) => chapter.pictures), ...docstringPictures()]
  return [gallery, legend, ...pictures.map(({ path, text }) => ({ path, text }))]
}

/** The anchor of a heading, as GitHub makes it. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^a-z0-9 -]/g, '')
    .replaceAll(' ', '-')
}

/** Converts a title to a file name. */
export function slugOf(title: string): string {
  const words = title.toLowerCase().match(/[a-z0-9]+/g) ?? ['untitled']
  const slug = words.reduce((whole, word) => {
    return whole.length + word.length < SLUG_MAX ? `${whole}-${word}` : whole
  })
  return slug.slice(0, SLUG_MAX)
}

function picturesOf(
  text: string,
  path: string,
  name: string,
): readonly (Page & { readonly title: string })[] {
  const counts = new Map<string, number>()
  return parseMarbleTests(text, path).map(({ test: marbleTest }) => {
    const slug = slugOf(marbleTest.title)
    const count = (counts.get(slug) ?? 0) + 1
    counts.set(slug, count)
    const file = `${PICTURES}${name}/${slug}${count === 1 ? '' : `-${count}`}.svg`
    return { title: marbleTest.title, path: file, text: textOf(marbleTest) }
  })
}

/** The pictures of `docs/protocols/operators.md`. */
function docstringPictures(): readonly Page[] {
  return docstringTests().map(({ name, test }) => {
    return { path: `${PICTURES}docstrings/${name}.svg`, text: textOf(test) }
  })
}

/** The first marble test in the docstring of each operator. */
function docstringTests(): readonly { readonly name: string; readonly test: MarbleTest }[] {
  return OPERATOR_SOURCES.flatMap(({ name, path, text: source }) => {
    const [, block] = /^ \* ```marbles\n([\s\S]*?)^ \* ```$/m.exec(source) ?? []
    if (block === undefined) return []
    const [found] = parseMarbleTests(block.replaceAll(/^ \* ?/gm, ''), path)
    return found === undefined ? [] : [{ name, test: found.test }]
  })
}

function textOf(test: MarbleTest): string {
  const comments = [...test.comments, ...remarksOf(test)]
  return renderSvg({ ...test, comments }, renderMarbleTest(test), callTextOf(test))
}

function plain(title: string): string {
  return title.replaceAll(/[[\]]/g, '')
}
