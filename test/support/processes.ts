/** Child processes of one test. */
import type { SpawnOptions } from 'node:child_process'
import { onTestFinished } from 'vitest'
import { Program } from '../../tools/harness/program.js'

/** Starts Node.js with these arguments. The process is killed at the end of the test. */
export function startNode(args: readonly string[], options?: SpawnOptions): Program {
  const program = new Program([process.execPath, ...args], options)
  onTestFinished(async () => void (await program.kill()))
  return program
}
