/** Keeps the errors of OpenTelemetry away from the node. */
import { systemEnvironment } from '../common/runtime/system.ts'

let hasWarned = false

/** An error of a tracer, a meter or an exporter must not end the process, which warns once. */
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
