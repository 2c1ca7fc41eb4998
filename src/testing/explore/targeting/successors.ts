/**
 * The fault style `successors`. Isolates a node while only some peers have its latest novel
 * message. Then isolates a node that sends a kind of message for the first time, as a new leader
 * does. It suits logs whose followers pull, where there is no broadcast to interrupt.
 */
import { seededRandom } from '../../../common/base/seeded-random.ts'
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { Scenario } from '../scenario.ts'
import type { Plan } from '../shared/plan.ts'
import { stepMsOf } from './arrange-plan.ts'
import { SeenMessages } from './novel-messages.ts'
import type { TargetedFaults } from './targeted-faults.ts'

const SEED_OFFSET = 79 * 2 ** 40
/**
 * Mean length of a successor's isolation, as a fraction of the fault period. The calm after it is
 * half as long. Several such episodes fit into a run.
 */
const WHILE_SHARE = 1 / 6
/** Network delays until the leader is isolated, so that only its first replies get out. */
const LEAD_STEPS = 1.5
/**
 * Probability that the sender of a new kind of message is taken for the successor. Followers send
 * new kinds too.
 */
const SUCCESSOR_CHANCE = 0.4

/**
 * Injects the faults of a seed in which successive leaders are isolated with their work half done.
 */
export function targetSuccessors(
  world: SimWorld,
  scenario: Scenario,
  plan: Plan,
  targeted: TargetedFaults,
): void {
  const random = seededRandom(plan.seed + SEED_OFFSET)
  const seen = new SeenMessages()
  const kinds = new Set<string>()
  const aWhileMs = (): number => (0.5 + random()) * targeted.endMs * WHILE_SHARE
  const isolate = (pids: readonly Pid[], inMs: number): number =>
    targeted.inject([{ type: 'isolate', pids }], inMs)
  /** The presumed leader, which is isolated from `fromMs` on. */
  let leader: Pid | undefined
  let fromMs = aWhileMs() / 2
  /**
   * Whether no message examined so far had a non-empty list or object. Log entries may then be in
   * primitive fields, so any non-repeated message can trigger an isolation.
   */
  let isFlat = true
  world.trace.subscribe((event) => {
    if (event.type !== 'sent' || event.to === event.pid || isLibraryChannel(event.channel)) return
    const { pid, msg, atMs } = event
    const novel = seen.note(pid, msg)
    if (novel === undefined || scenario.spared?.includes(pid)) return
    isFlat &&= !novel.hasPayload
    const isNewKind = kinds.size < kinds.add(`${pid} ${novel.kind}`).size
    if (atMs < fromMs || pid === leader) return
    if (leader === undefined && (novel.hasPayload || isFlat)) {
      leader = pid
      fromMs = isolate([pid], LEAD_STEPS * stepMsOf(scenario, plan))
    } else if (leader !== undefined && isNewKind && random() < SUCCESSOR_CHANCE) {
      leader = undefined
      isolate([pid], 0)
      fromMs = isolate([], aWhileMs()) + aWhileMs() / 2
      kinds.clear()
    }
  })
  world.envelopes.targetedFaultsFor = (route) => {
    const add = targeted.arrived(route)
    const isFromLeader = route.from === leader && route.to !== leader
    const isLost = isFromLeader && world.nowMs < fromMs && random() < 0.5
    return isLost ? [add('drop').fault] : []
  }
}
