/**
 * Test data of other projects, read from the folder that `RX_CLUSTER_FIXTURES` names. Their format:
 * a command with arguments, input lines, `----`, and the expected output.
 */
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

const FOLDER = process.env['RX_CLUSTER_FIXTURES']

/** Why tests are skipped, for their titles; empty where the folder is there. */
export const MISSING_FIXTURES =
  FOLDER === undefined || !existsSync(FOLDER)
    ? ' (skipped: RX_CLUSTER_FIXTURES names no folder)'
    : ''

/** A command of a script, and what it prints. */
export interface ScriptCase {
  readonly file: string
  readonly line: number
  readonly command: string
  readonly args: readonly string[]
  readonly input: readonly string[]
  readonly expected: string
}

/** Returns the script files of a folder. */
export function fixtureFiles(folder: string): readonly string[] {
  if (FOLDER === undefined || MISSING_FIXTURES !== '') return []
  return readdirSync(join(FOLDER, folder))
    .filter((name) => name.endsWith('.txt'))
    .map((name) => join(FOLDER, folder, name))
}

/** Returns the cases of a script. */
export function parseScript(file: string): readonly ScriptCase[] {
  const lines = readFileSync(file, 'utf8').split('\n')
  const cases: ScriptCase[] = []
  let index = 0
  while (index < lines.length) {
    const first = lines[index] ?? ''
    if (first.trim() === '' || first.startsWith('#')) {
      index++
      continue
    }
    const line = index + 1
    const input: string[] = []
    while (++index < lines.length && lines[index] !== '----') input.push(lines[index] ?? '')
    // Output that has empty lines stands between two pairs of rulers.
    const isFenced = lines[index + 1] === '----'
    if (isFenced) index++
    const output: string[] = []
    while (++index < lines.length) {
      const text = lines[index] ?? ''
      if (isFenced ? text === '----' && lines[index + 1] === '----' : text === '') break
      output.push(text)
    }
    if (isFenced) index += 2
    const [command = '', ...args] = splitArgs(first)
    cases.push({ file, line, command, args, input, expected: output.join('\n') })
  }
  return cases
}

/** Splits at spaces outside parentheses: `idx=(1, 2)` is one argument. */
function splitArgs(text: string): readonly string[] {
  return text.match(/(?:\([^)]*\)|[^\s(])+/g) ?? []
}
