/**
 * The virtual time that code sees: the current process's clock, or the global clock outside any
 * process.
 */
import type { Pid } from '../../../common/model/pid.ts'
import { folderStandIns } from '../disk/folder-stand-ins.ts'
import type { MicrotaskQueue } from './microtask-queue.ts'
import type { VirtualClock } from './virtual-clock.ts'
import type { VirtualTime } from './in-virtual-time.ts'
import { seededRandom } from '../../../common/base/seeded-random.ts'

/** Virtual time starts at the beginning of 2020. */
const EPOCH_MS = Date.UTC(2020, 0, 1)
const SAVED_SEED_OFFSET = 2 ** 44

/** The parts of a simulation that its virtual time is built from. */
export interface TimeSource {
  readonly clock: VirtualClock
  readonly microtasks: MicrotaskQueue
  /** Called when a timer of a process fires. */
  timer(pid: Pid): void
  /** The wall clock at time 0, in milliseconds since 1970. Default: the beginning of 2020. */
  readonly epochMs?: number
}

/**
 * Returns a `VirtualTime` whose timers belong to the process that sets them, or else to the test.
 */
export function worldTime(
  { clock, microtasks, timer, epochMs = EPOCH_MS }: TimeSource,
  seed: number,
  onNondeterminism: (error: Error) => void,
): VirtualTime {
  const random = seededRandom(seed + 0.5)
  return {
    nowMs: () => microtasks.process?.protocolMs ?? clock.nowMs,
    wallMs: () => epochMs + (microtasks.process?.wallMs ?? clock.nowMs),
    random: () => (microtasks.process?.random ?? random)(),
    savedRandom: seededRandom(seed + SAVED_SEED_OFFSET),
    after(delayMs, work, isWanted) {
      const process = microtasks.process
      if (process === undefined)
        return clock.at(clock.nowMs + delayMs, () => isWanted?.() === false || work())
      return process.protocolAt(process.protocolMs + delayMs, () => {
        if (isWanted?.() === false) return
        timer(process.pid)
        work()
      })
    },
    microtask(work) {
      const process = microtasks.process
      if (process === undefined) microtasks.enqueue(work)
      else process.microtask(work)
    },
    folders: folderStandIns(microtasks, timer),
    onNondeterminism,
  }
}
