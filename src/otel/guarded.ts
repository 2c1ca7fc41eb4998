/** Isolates the node from errors that OpenTelemetry throws. */
import { systemEnvironment } from '../common/runtime/system.ts'

let hasWarned = false

/**
 * Wraps `work` so that a tracer, meter or exporter that throws cannot crash the process. Warns
 * once.
 */
export function guarded<Args extends unknown[]>(
  work: (...args: Args) => void,
  lost: string = 'a span',
): (...args: Args) => void {
  return (...args) => {
    try {
      work(...args)
    } catch (error) {
      if (!hasWarned)
        systemEnvironment.warn?.(`${lost} was lost because OpenTelemetry threw ${error}`)
      hasWarned = true
    }
  }
}
