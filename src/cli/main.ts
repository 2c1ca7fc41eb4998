#!/usr/bin/env node
/** The program `rx-cluster`. */
import { EXIT } from './exit-codes.ts'
import { escapeLines } from '../common/base/escape-text.ts'
import { hideSecrets } from '../common/base/secret-text.ts'
import { paintLines } from './colors.ts'
import { runProgram } from './program.ts'

// In `rx-cluster … | head`, the reader closes the pipe early. The command goes on to its own exit
// code; one that would never end listens for this error too.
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
 * Prints the library's warnings in the form of the command's own. Other warnings, `--no-warnings`
 * and `--trace-warnings` stay with Node.js.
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
