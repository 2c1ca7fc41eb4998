/** Copies of source folders with an edit, for planted bugs. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { join } from 'node:path'
import { IS_WINDOWS } from '../../support/windows.ts'

/** A text that stands once in a file, and what replaces it. The file is a path below `src`. */
export type Edit = readonly [file: string, find: string, replacement: string]

const SOURCE = fileURLToPath(new URL('../../../src/', import.meta.url))

/**
 * Copies folders of `src`, and edits the copy.
 *
 * @param folders what is copied; imports of other folders lead back to `src`
 * @returns imports a file of the copy
 */
export function editedCopy(
  bug: string,
  edits: readonly Edit[],
  folders: readonly string[],
  folderOfCopies: string,
): (file: string) => Promise<unknown> {
  const copy = join(folderOfCopies, bug.replaceAll(' ', '-'))
  mkdirSync(copy, { recursive: true })
  for (const folder of readdirSync(SOURCE)) {
    const [from, to] = [join(SOURCE, folder), join(copy, folder)]
    // An edit through a link would change the real source. On Windows, links need a privilege.
    const isEdited = edits.some(([name]) => name.startsWith(`${folder}/`))
    if (isEdited || IS_WINDOWS || folders.includes(folder)) cpSync(from, to, { recursive: true })
    else if (!existsSync(to)) symlinkSync(from, to)
  }
  for (const [name, find, replacement] of edits) {
    const file = join(copy, `${name}.ts`)
    const text = readFileSync(file, 'utf8')
    if (text.split(find).length !== 2) throw new Error(`"${bug}": ${name}.ts has not once: ${find}`)
    writeFileSync(
      file,
      text.replace(find, () => replacement),
    )
  }
  return (file) => import(pathToFileURL(join(copy, `${file}.ts`)).href)
}
