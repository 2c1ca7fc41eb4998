/** Finds the peers that take their envelopes too slowly. */
import { isGroupChannel } from '../common/model/channel.ts'
import type { Links } from '../common/model/peer.ts'
import type { Stats } from '../common/model/stats.ts'
import { BACKLOG_REPORTS, type Backlog } from './protocol.ts'

/** A queue is a backlog if it still holds envelopes that it held some reports ago. */
export class Backlogs {
  /** Oldest first. */
  readonly #earlier: Stats[] = []

  next(stats: Stats, links: Links): Backlog[] {
    this.#earlier.push(stats)
    const before = this.#earlier.length > BACKLOG_REPORTS ? this.#earlier.shift() : undefined
    const channels = [...(stats.channels ?? [])].filter(([name]) => !isGroupChannel(name))
    return [[null, stats] as const, ...channels].flatMap(([channel, { peers }]) => {
      const earlier = channel === null ? before : before?.channels?.get(channel)
      return [...peers].flatMap(([pid, { inFlight, delivered }]): Backlog[] => {
        const [then, link] = [earlier?.peers.get(pid), links.get(pid)]
        if (then === undefined || inFlight === 0 || link?.state !== 'up' || link.occasional)
          return []
        return delivered - then.delivered < then.inFlight ? [[pid, channel, inFlight]] : []
      })
    })
  }
}
