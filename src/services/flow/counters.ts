/** The counters of streams, topics and presence. */
import type { FlowStats } from '../../common/model/stats.ts'

/** The counters that `stats().flow` reports. */
export class FlowCounters implements FlowStats {
  streamsServed = 0
  streamsObserved = 0
  streamsRefused = 0
  streamsFailed = 0
  callsShed = 0
  valuesSent = 0
  valuesReceived = 0
  valuesDropped = 0
  published = 0
  unheard = 0
  heard = 0
  missed = 0
  presences = 0
}
