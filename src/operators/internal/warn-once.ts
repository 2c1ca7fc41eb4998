/** The warning reporter for operators, which have no access to a node's own. */
import { ErrorReports } from '../../common/ports/facilities/error-reports.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'

const reports = new ErrorReports(systemEnvironment)

/** Warns once per process, because a protocol creates its operators anew in every round. */
export function warnOnce(message: string): void {
  reports.warnOnceInProcess(message, message)
}
