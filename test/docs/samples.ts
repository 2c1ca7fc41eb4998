/** Runs the code of a page in this process, as it is printed or after some edits. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { transformSync } from 'rolldown/utils'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

export type Edit = readonly [find: string, replacement: string]

/** Returns the first block of a document that contains each marker, joined into one module. */
export function sampleOf(path: string, ...markers: readonly string[]): string {
  const fences = fencesOf(readFileSync(absolute(path), 'utf8'))
  const blocks = markers.map((marker) => {
    const fence = fences.find(({ body }) => body.includes(marker))
    if (fence === undefined) throw new Error(`${path} has no block with: ${marker}`)
    return fence.body
  })
  return joined(...blocks)
}

/** Joins files that import each other into one module. */
export function joined(...files: readonly string[]): string {
  return files.join('\n').replaceAll(/^import .* from '\.\/.*$/gm, '')
}

/** Edits a module and imports it. A repeated import of RxJS is dropped. */
export async function importSample<T>(source: string, ...edits: readonly Edit[]): Promise<T> {
  for (const [find, replacement] of edits) {
    if (!source.includes(find)) throw new Error(`the sample lacks: ${find}`)
    source = source.replace(find, () => replacement)
  }
  let imports = 0
  source = source.replaceAll("import * as rx from 'rxjs'", (line) => (imports++ === 0 ? line : ''))
  const { code, errors } = transformSync('sample.ts', source)
  if (errors.length > 0) throw new Error(`the sample does not compile: ${errors[0]?.message}`)
  mkdirSync(absolute('.built'), { recursive: true })
  const folder = mkdtempSync(absolute('.built/sample-'))
  const file = join(folder, 'sample.js')
  writeFileSync(file, code)
  try {
    return await import(/* @vite-ignore */ pathToFileURL(file).href)
  } finally {
    rmSync(folder, { recursive: true })
  }
}
