/** The class `ClusterContext`. */
import { BaseRpcContext } from '@nestjs/microservices'
import type { Pid } from '../model/pid.ts'
import type { HandlerContext } from '../ports/flow-port.ts'

/**
 * What `@Ctx()` injects into a handler of a `ClusterServer`.
 *
 *     download(@Payload() url: string, @Ctx() context: ClusterContext) {
 *       return fetch(url, { signal: context.getSignal() }).then((response) => response.text())
 *     }
 */
export class ClusterContext extends BaseRpcContext<
  [pid: Pid, pattern: string, metadata: Record<string, string> | undefined, call: HandlerContext]
> {
  /** Returns the pid of the caller's node. */
  getPid(): Pid {
    return this.args[0]
  }

  /** Returns the pattern, as JSON unless it is a string. */
  getPattern(): string {
    return this.args[1]
  }

  /** Returns what the client's dispatch hook has attached (Nest 12). */
  getMetadata(): Record<string, string> | undefined {
    return this.args[2]
  }

  /** Returns a signal that aborts if the caller of `send` leaves, or `gracePeriod` runs out. */
  getSignal(): AbortSignal {
    return this.args[3].signal
  }
}
