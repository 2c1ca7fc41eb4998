/** Imports the block of a how-to page that defines a function. */
import { readFileSync } from 'node:fs'
import { removeBlocks, writeBlocks } from './code-blocks.ts'
import { absolute } from './documents.ts'

export async function recipeOf(page: string, name: string) {
  const blocks = writeBlocks(readFileSync(absolute(`docs/how-to/${page}.md`), 'utf8'), name)
  const { file } = blocks.find((block) => readFileSync(block.file, 'utf8').includes(`function ${name}`))!
  return import(/* @vite-ignore */ file).finally(() => removeBlocks(name))
}
