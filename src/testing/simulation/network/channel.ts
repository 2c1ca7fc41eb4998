/**
 * Carries packets in one direction of a simulated connection: delays, loses, duplicates and
 * reorders them.
 */
import type { Packet } from './packets.ts'
import type { NetworkConditions } from './conditions.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import { ScheduledTask, type VirtualClock } from '../time/virtual-clock.ts'
import { sampleDelayMs } from './sample-delay.ts'
import { toMicros } from '../time/micros.ts'

/** The parts of the simulated network that a channel uses. */
export interface Medium {
  readonly clock: VirtualClock
  readonly conditions: NetworkConditions
  readonly random: Random
}

/** A packet on its way through a channel. */
class PacketOnWire extends ScheduledTask {
  readonly #channel: SimChannel
  readonly #packet: Packet
  readonly #generation: number

  constructor(channel: SimChannel, packet: Packet, generation: number) {
    super()
    this.#channel = channel
    this.#packet = packet
    this.#generation = generation
  }

  run(): void {
    this.#channel.arrive(this.#packet, this.#generation)
  }
}

/** Carries packets from one host to another, in order unless the conditions reorder them. */
export class SimChannel {
  readonly #medium: Medium
  readonly #from: Pid
  readonly #to: Pid
  /** Packets that were sent while the path was blocked; undefined if none, which is the usual case. */
  #held: Packet[] | undefined = undefined
  /** Packets that were in transit when the path became blocked. They precede all other packets. */
  #stopped: Packet[] | undefined = undefined
  /** The number of packets in transit, of the current generation. */
  #onWire = 0
  /** The earliest arrival time of the next in-order packet, so that it overtakes no other. */
  #lastArrivalMs = 0
  /** When the earlier packets will have been transmitted, given the bandwidth limit. */
  #busyUntilMs = 0
  /** Incremented by `discard`. Packets sent in an earlier generation are dropped on arrival. */
  #generation = 0

  constructor(medium: Medium, from: Pid, to: Pid) {
    this.#medium = medium
    this.#from = from
    this.#to = to
  }

  get blocked(): boolean {
    return this.#medium.conditions.blocked(this.#from, this.#to)
  }

  send(packet: Packet): void {
    if (this.#held !== undefined || this.blocked) (this.#held ??= []).push(packet)
    else this.#transmit(packet)
  }

  /** Delivers or holds a packet, unless `discard` was called after the packet was sent. */
  arrive(packet: Packet, generation: number): void {
    if (generation !== this.#generation) return
    this.#onWire--
    // Hold the packet if the path became blocked in transit: TCP would retransmit it later.
    if (this.blocked) return void (this.#stopped ??= []).push(packet)
    const stopped = this.#stopped
    if (stopped === undefined) return packet.arrive()
    this.#stopped = undefined
    for (const one of [...stopped, packet]) if (generation === this.#generation) one.arrive()
  }

  /** Sends the waiting packets, unless the path is still blocked. */
  resume(): void {
    if (this.blocked) return
    const packets = this.#held ?? []
    this.#held = undefined
    // If later packets are still in transit, `arrive` delivers the stopped ones ahead of them.
    const stopped = this.#onWire === 0 ? this.#stopped : undefined
    if (stopped !== undefined) this.#stopped = undefined
    for (const packet of stopped?.concat(packets) ?? packets) this.#transmit(packet)
  }

  /** Drops all packets that have not arrived. */
  discard(): void {
    this.#generation++
    this.#onWire = 0
    this.#held = this.#stopped = undefined
  }

  #transmit(packet: Packet): void {
    const { conditions, random } = this.#medium
    const { drop, duplicate } = conditions.between(this.#from, this.#to)
    if (!packet.reliable && drop > 0 && random() < drop) return
    this.#schedule(packet)
    if (!packet.reliable && duplicate > 0 && random() < duplicate) this.#schedule(packet)
  }

  #schedule(packet: Packet): void {
    const { conditions, random, clock } = this.#medium
    const { delay, reorder, bandwidth } = conditions.between(this.#from, this.#to)
    const { nowMs } = clock
    if (bandwidth !== Infinity) {
      this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs) + (packet.bytes / bandwidth) * 1000
    }
    const delayMs = sampleDelayMs(delay, random)
    let atMs = Math.max(nowMs, this.#busyUntilMs) + delayMs
    if (!packet.reliable && reorder > 0 && random() < reorder) {
      // Delay this packet further, so that later packets overtake it.
      atMs = Math.max(atMs, this.#lastArrivalMs) + (1 + 2 * random()) * Math.max(1, delayMs)
    } else {
      atMs = Math.max(atMs, this.#lastArrivalMs)
      this.#lastArrivalMs = atMs
    }
    this.#onWire++
    clock.schedule(toMicros(atMs), new PacketOnWire(this, packet, this.#generation))
  }
}
