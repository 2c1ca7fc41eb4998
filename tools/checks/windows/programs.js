// @ts-check
/** The processes of a scenario. */
import { equal } from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { Program } from '../../harness/program.js'

export const PACKAGE = resolve('node_modules/rx-cluster')
export const CLI = resolve(PACKAGE, 'dist/cli/main.js')

/** @type {Program[]} */
const started = []

/** Goes on in a folder of the project, so that the files of two scenarios do not meet. */
export function enter(/** @type {string} */ folder) {
  mkdirSync(folder, { recursive: true })
  process.chdir(folder)
}

function remembered(/** @type {Program} */ program) {
  started.push(program)
  return program
}

export function startNode(/** @type {string[]} */ ...args) {
  return remembered(new Program([process.execPath, ...args]))
}

/** Gives a line to cmd.exe. That of Wine cannot run the batch files that npm writes for commands. */
export function startLine(/** @type {string} */ line) {
  return remembered(new Program([line.replace('npx rx-cluster', `node "${CLI}"`)], { shell: true }))
}

/** Waits for a program without input to end with this code, and returns its stdout. */
export async function outputOf(/** @type {Program} */ program, code = 0) {
  program.child.stdin.end()
  const ending = await program.ended
  equal(ending.code, code, program.describeEnd(ending))
  return ending.out
}

/** Waits until a program prints a text, at or behind a position of its output. */
export function printing(/** @type {Program} */ program, /** @type {string | RegExp} */ text, from = 0) {
  return program.until(() => {
    const output = program.output.slice(from)
    return typeof text === 'string' ? (output.includes(text) ? text : undefined) : text.exec(output)?.[0]
  })
}

/** Returns the last words of the latest programs. */
export function describePrograms() {
  return started
    .slice(-4)
    .map(({ child, output }) => `${child.spawnargs.slice(1).join(' ')}:\n${output.trimEnd().slice(-300)}`)
    .join('\n')
}
