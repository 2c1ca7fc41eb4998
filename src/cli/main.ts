#!/usr/bin/env node
/** The program `rx-cluster`. */
import { EXIT } from './exit-codes.ts'
import { formatWarnings } from './warnings.ts'
import { runProgram } from './program.ts'

// In `rx-cluster … | head`, the reader closes the pipe early: that is not a failure.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit(EXIT.ok)
  console.error(`cannot write the output: ${error.message}`)
  process.exit(EXIT.failed)
})

formatWarnings()
const exitCode = await runProgram(process.argv.slice(2))
if (exitCode !== undefined) process.exitCode = exitCode
