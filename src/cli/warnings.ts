/** Prints the library's warnings in the form of the command's own. */
import { escapeLines } from '../common/base/escape-text.ts'
import { hideSecrets } from '../common/base/secret-text.ts'
import { paintLines } from './colors.ts'

/** Other warnings, `--no-warnings` and `--trace-warnings` stay with Node.js. */
export function formatWarnings(): void {
  const printers = process.listeners('warning')
  if (printers.length === 0 || 'traceProcessWarnings' in process) return
  process.removeAllListeners('warning')
  process.on('warning', (warning) => {
    if (warning.name !== 'ClusterWarning') return printers.forEach((print) => print(warning))
    const text = escapeLines(hideSecrets(warning.message))
    console.error(paintLines(`Warning: ${text}`, process.stderr))
  })
}
