#!/usr/bin/env node
/** The program `rx-cluster`. */
import { EXIT } from './exit-codes.ts'
import { escapeLines } from '../common/base/escape-text.ts'
import { hideSecrets } from '../common/base/secret-text.ts'
import { paintLines } from './colors.ts'
import { runProgram } from './program.ts'

// Tolerate a closed pipe, as in `rx-cluster … | head`, to keep the command's own exit code.
// Commands that run until interrupted listen for this error themselves, and stop.
process.stderr.on('error', () => undefined)
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') return
  console.error(`cannot write the output: ${error.message}`)
  process.exit(EXIT.failed)
})

formatWarnings()
const exitCode = await runProgram(process.argv.slice(2))
if (exitCode !== undefined) process.exitCode = exitCode

/**
 * Prints the library's warnings in the CLI's own format. Node.js still handles other warnings,
 * `--no-warnings` and `--trace-warnings`.
 */
function formatWarnings(): void {
  const printers = process.listeners('warning')
  if (printers.length === 0 || 'traceProcessWarnings' in process) return
  process.removeAllListeners('warning')
  process.on('warning', (warning) => {
    if (warning.name !== 'ClusterWarning') return printers.forEach((print) => print(warning))
    const text = escapeLines(hideSecrets(warning.message))
    console.error(paintLines(`Warning: ${text}`, process.stderr))
  })
}
