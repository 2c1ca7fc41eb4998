/** The limit `maxStreams`, which callers and providers both apply. */
import type { Limits } from '../../../../common/model/limits.ts'

const STREAMS_MAX = 4_096

/** Returns how many calls of one service may be open between two nodes, in each direction. */
export function streamsMaxOf({ maxStreams = STREAMS_MAX }: Limits): number {
  return maxStreams
}
