/**
 * A random run of the leases of a store, without nodes: leaders write what their clocks show, and
 * holders renew. What a former leader has sent without a result is sent again, and may come after
 * entries of the next one.
 */
import type { StoreCommand, StoreResult } from '../../../../src/raft/store/state/store-command.ts'
import type { StoreState } from '../../../../src/raft/store/state/store-state.ts'
import { VirtualClock } from '../../../../src/testing/simulation/time/virtual-clock.ts'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'

const UNTIL_MS = 60_000
const CLOCK_MS = 500
const TTL_MS = 2_000
/** A holder gives up earlier: the clock of a leader may be faster. */
const SAFE_MS = 0.9 * TTL_MS
const LATE_MS = 5_000
const HOLDERS = 3

/**
 * Runs a state under the leaders and the holders of a seed.
 *
 * @throws Error where a lease has ended, and its holder relies on it
 */
export function leaseRun(state: StoreState, seed: number): void {
  const random = seededRandom(seed)
  const clock = new VirtualClock()
  const later = (ms: number, work: () => void): void => {
    clock.at(clock.nowMs + ms, work)
  }
  let index = 0
  /** Applies a command when it is in the log, some time after it was asked for. */
  const propose = (command: StoreCommand, onResult: (result: StoreResult) => void): void => {
    later(random() * 300, () => onResult(state.apply(command, ++index)))
  }

  let leader = 0
  const lead = (): void => {
    const own = ++index
    leader = own
    const beganMs = clock.nowMs
    const rate = 0.95 + 0.1 * random()
    const writeTime = (): void => {
      const atMs = (clock.nowMs - beganMs) * rate
      const command = { type: 'time', leader: own, atMs } as const
      if (leader === own) propose(command, () => later(CLOCK_MS, writeTime))
      else later(random() * LATE_MS, () => state.apply(command, ++index))
    }
    later(CLOCK_MS, writeTime)
    later(random() * 20_000, lead)
  }

  /** Holds a lease, and asks for it again at random times. */
  const hold = (): void => {
    let lease = 0
    let safeUntilMs = 0
    const ask = (): void => {
      const askedMs = clock.nowMs
      const command = lease === 0 ? GRANT : ({ type: 'renew', lease } as const)
      propose(command, (result) => {
        const isHeld = clock.nowMs < safeUntilMs
        if (result === false && isHeld) {
          const at = `(seed ${seed}, at ${Math.round(clock.nowMs)} ms)`
          throw new Error(`lease ${lease} has ended, and its holder relies on it ${at}`)
        }
        lease = result === false ? 0 : lease || Number(result)
        safeUntilMs = lease === 0 ? 0 : askedMs + SAFE_MS
        later(random() * TTL_MS, ask)
      })
    }
    ask()
  }

  lead()
  for (let count = 0; count < HOLDERS; count++) hold()
  while (clock.step(UNTIL_MS)) continue
}

const GRANT: StoreCommand = { type: 'grant', ttlMs: TTL_MS }
