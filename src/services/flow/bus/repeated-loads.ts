/**
 * Warns when an instance on NATS keeps reloading the same presence or retained topic.
 *
 * An instance drops its copy when the last subscriber leaves. So a program that subscribes once per
 * read sends a new query each time, and waits for the peers' answers. Caching the copy for a while
 * would avoid those waits, but a read could then list the entries of a crashed node.
 */
import { countIn } from '../../../common/base/count-in.ts'
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { ErrorReports } from '../../../common/ports/facilities/error-reports.ts'
import type { Mesh } from '../association/mesh.ts'
import { isLibraryCall } from '../call-meters.ts'
import type { Definition } from '../directory/lookup.ts'

const MINUTE_MS = 60_000
/**
 * The loads per minute that trigger the warning. Each load waits 250 ms, so at this rate a program
 * spends 5 s of every minute waiting.
 */
const LOADS_PER_MINUTE_MAX = 20

/** Counts the loads of each definition in the last minute, and warns once for each definition. */
export class RepeatedLoads {
  readonly #mesh: Mesh
  readonly #reports: ErrorReports
  /** The loads in the last minute, oldest first. `what` describes the presence or topic. */
  readonly #loads = new RingQueue<{ readonly what: string; readonly atMs: number }>()
  /** How often each definition occurs in `#loads`. */
  readonly #counts = new Map<string, number>()

  constructor(mesh: Mesh) {
    this.#mesh = mesh
    this.#reports = new ErrorReports(mesh.environment)
  }

  /** Counts one load. Any `kind` other than `presence` stands for a retained topic. */
  add({ kind, name }: Definition): void {
    if (isLibraryCall(name)) return
    const nowMs = this.#mesh.environment.monotonicMs()
    for (let load; (load = this.#loads.at(0)) && nowMs - load.atMs > MINUTE_MS;) {
      this.#loads.shift()
      countIn(this.#counts, load.what, -1)
    }
    const [noun, call] = kind === 'presence' ? [kind, 'presence'] : ['retained topic', 'listen']
    const what = `${noun} "${name}"`
    this.#loads.push({ what, atMs: nowMs })
    if (countIn(this.#counts, what, 1) !== LOADS_PER_MINUTE_MAX) return
    this.#reports.warnOnce(
      what,
      `node ${this.#mesh.pid} has loaded ${what} over NATS ${LOADS_PER_MINUTE_MAX} times in a minute, ` +
        'and each such read waits 250 ms or more: to keep it loaded, ' +
        `call ${call}(node, definition).subscribe() once at the start`,
    )
  }
}
