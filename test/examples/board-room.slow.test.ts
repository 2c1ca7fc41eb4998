/** The marble test of the board, and the pages that show these examples. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import '../../examples/board/room.test.ts'
import { absolute } from '../docs/documents.ts'
import { fencesOf } from '../docs/fences.ts'

const read = (path: string) => readFileSync(absolute(path), 'utf8')
const squeezed = (texts: string[]) => texts.join('\n').replaceAll(/\n+/g, '\n').trim()

it.each([
  ['services/first-service', ['board/room', 'board/server', 'board/room.test']],
  ['services/browsers', ['browsers/lines']],
])('docs/%s.md shows the files that are tested', (page, files) => {
  const blocks = fencesOf(read(`docs/${page}.md`)).filter(({ info }) => info === 'typescript')
  expect(squeezed(blocks.map(({ body }) => body))).toBe(squeezed(files.map((file) => read(`examples/${file}.ts`))))
})
