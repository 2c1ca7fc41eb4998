/** Steps of a check: progress on stderr, a temporary folder that is removed, and a summary. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { tmpdir } from 'node:os'
import { Program, startProcess } from '../harness/program.js'
import { tempFolder } from '../harness/temp-folder.js'

/** The option that `runCheck` takes as `keep`. */
export const KEEP = { default: false, about: 'keep the temporary folder' }

/** The exit code of a check that cannot run on this machine, as in Automake. */
export const EXIT_SKIPPED = 77

const SIGNALS = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 }

/**
 * @typedef {object} Check what `runCheck` passes to its work
 * @property {<T>(title: string, run: () => T | Promise<T>) => Promise<T | undefined>} step
 * @property {(command: string, args: string[], options?: object) => Promise<string>} execute
 * @property {(command: string, args: string[], options?: object) => import('node:child_process').ChildProcess} start
 * @property {string} directory
 */

/** Thrown by a step that fails; the message is shown without a stack. */
export class StepFailure extends Error {}

/** Thrown by a step that cannot run here; it counts as neither passed nor failed. */
export class StepSkipped extends Error {}

/** Turns signals into an ordinary exit, which ends the children and removes the temporary folders. */
export function exitOnSignals() {
  for (const [signal, code] of Object.entries(SIGNALS)) {
    process.on(signal, () => process.exit(code))
  }
}

/**
 * Runs the steps of a check, prints `NAME: N passed, N failed`, or with `json` an object with all
 * steps, and sets the exit code.
 *
 * @param work gets `step(title, run)`, which continues after a failure and returns the result or
 *   undefined; `execute`, which runs a program; `start`, which returns its process; and the path of
 *   a temporary folder
 * @param keep whether the temporary folder stays
 */
export async function runCheck(name, { keep = false, json = false }, work) {
  const directory = keep ? mkdtempSync(join(tmpdir(), 'rx-cluster-check-')) : tempFolder()
  exitOnSignals()
  const steps = []
  const step = async (title, run) => {
    const startMs = performance.now()
    process.stderr.write(`  ${title} …\n`)
    try {
      const result = await run()
      steps.push({ title, passed: true, seconds: secondsSince(startMs) })
      process.stderr.write(`  ok    ${title} (${steps.at(-1).seconds} s)\n`)
      return result
    } catch (error) {
      if (error instanceof StepSkipped) {
        steps.push({ title, passed: false, seconds: secondsSince(startMs), skipped: error.message })
        process.stderr.write(`  skip  ${title}: ${error.message}\n`)
        return undefined
      }
      const text = error instanceof StepFailure ? error.message : error.stack
      steps.push({ title, passed: false, seconds: secondsSince(startMs), problem: text })
      process.stderr.write(`  FAIL  ${title} (${steps.at(-1).seconds} s)\n${indent(text)}\n`)
      return undefined
    }
  }
  const startMs = performance.now()
  await work({ step, execute, start, directory })
  if (keep) console.error(`  kept ${directory}`)
  const passed = steps.filter((one) => one.passed).length
  const skipped = steps.filter((one) => one.skipped !== undefined).length
  const failed = steps.length - passed - skipped
  const result = { passed, failed, skipped, seconds: secondsSince(startMs) }
  const counts = `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`
  if (json) console.log(JSON.stringify({ check: name, ...result, steps }))
  else console.log(`${name}: ${counts} (${result.seconds} s)`)
  process.exit(result.failed === 0 ? 0 : 1)
}

/** Starts a program, which ends with the check. @returns the process, with pipes but for stderr */
function start(command, args, { cwd, env } = {}) {
  return startProcess([command, ...args], { cwd, env, stdio: ['pipe', 'pipe', 'inherit'] })
}

/** Runs a program. @returns its stdout; throws StepFailure with its output when it fails */
async function execute(command, args, { cwd, env = {}, timeoutMs = 300_000 } = {}) {
  const program = new Program([command, ...args], {
    cwd,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  })
  const ending = await program.ended
  if (ending.code === 0) return ending.out
  throw new StepFailure(`${[command, ...args].join(' ')}\n${program.describeEnd(ending)}`)
}

function secondsSince(startMs) {
  return Math.round((performance.now() - startMs) / 100) / 10
}

function indent(text) {
  return text.replace(/^/gm, '        ')
}
