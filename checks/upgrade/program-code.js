// @ts-check
/** The code of a compiled example, by which the same example in two releases is recognized. */
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

const RELATIVE_MODULE = /['"`]([\w./-]+)\.[jt]s['"`]/g

/**
 * Returns the code of a program, of its folder if it has its own, and of all modules that these name.
 *
 * @param {string} main
 * @returns {string}
 */
export function codeOf(main) {
  const paths = new Set(basename(main) === 'main.js' ? modulesIn(dirname(main)) : [main])
  const texts = []
  for (const path of paths) {
    const text = readFileSync(path, 'utf8')
    texts.push(text)
    for (const [, name] of text.matchAll(RELATIVE_MODULE)) {
      const other = join(dirname(path), `${name}.js`)
      if (existsSync(other)) paths.add(other)
    }
  }
  return texts.join('\0')
}

/** @param {string} folder @returns {string[]} */
function modulesIn(folder) {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.js'))
    .toSorted()
    .map((name) => join(folder, name))
}
