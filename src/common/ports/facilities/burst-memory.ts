/**
 * Limits the memory of a node's bursts.
 *
 * Each queue has a *reserve*, which it may always fill. With default limits, it may grow far beyond
 * that. A node can have a thousand queues, so what they hold beyond their reserves shares one limit.
 */

/** The limit for all queues of a node. Queues for absent peers grow only while half of it is free. */
const BYTES_MAX = 256 * 2 ** 20

/** The memory that a node's queues hold beyond their reserves, including their overhead. */
export class BurstMemory {
  bytes = 0
  /**
   * The queues that grew while their peer was connected, and whose peer is now absent. `shed` drops
   * what such a queue holds beyond its reserve.
   */
  readonly stranded = new Set<{ shed(): void }>()

  /**
   * Returns whether a queue may take `bytes` more. For a connected peer, it sheds stranded queues to
   * make room, because a paused peer looks connected for some seconds.
   */
  admits(bytes: number, isConnected: boolean): boolean {
    if (!isConnected) return this.bytes + bytes <= BYTES_MAX / 2
    while (this.bytes + bytes > BYTES_MAX) {
      const [queue] = this.stranded
      if (queue === undefined) return false
      this.stranded.delete(queue)
      queue.shed()
    }
    return true
  }
}
