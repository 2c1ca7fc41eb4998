/** What the events in the life of an application cost all its instances together. */
import { deepStrictEqual } from 'node:assert'
import { startInstance } from './application.js'
import { VirtualWorld } from './virtual-world.js'

/** Heartbeats come every 3 and 5 s, so each such window has the same number. It outlasts a crash's repair. */
const WINDOW_MS = 15_000
/** A quiet link on a bus sends a PING every 45 s, which a shorter measurement could miss. */
const IDLE_WINDOWS = 3
/** A supervisor restarts a server within this time, long before an instance is given up. */
const RESTART_MS = 1_000
const PUBLISHES = 150
const TEXT = 'x'.repeat(100)

/** @typedef {{ messages: number, bytes: number, cpuMs: number }} Cost */

/** @type {Cost} */
const NOTHING = { messages: 0, bytes: 0, cpuMs: 0 }

/**
 * The cost of an event is that of its window, less an idle window of the cluster that it leaves behind.
 * Pings count only as idling: they drift against the heartbeats by more than a close costs.
 *
 * @param {{ size: number, subjects: number, services?: number, bus?: boolean, limits?: object }} settings
 * @returns {Promise<Record<'idle' | 'publish' | 'join' | 'close' | 'crash', Cost> & { restart?: Cost }>} `restart` is that of the bus's server
 */
export async function costsOf({ size, subjects, services = 1, bus = false, limits = {} }) {
  const world = new VirtualWorld(bus)
  const instances = []
  let started = 0
  const start = async () => instances.push(await startInstance(world.spawn(), started++, { services, limits }))

  /** @type {(event?: () => unknown, times?: number) => Promise<Cost>} */
  async function windowOf(event = () => undefined, times = 1) {
    const before = totalsOf(world)
    for (let time = 0; time < times; time++) {
      const untilMs = world.nowMs + WINDOW_MS / times
      await world.settle(event())
      await world.run(untilMs - world.nowMs)
    }
    return beyond(totalsOf(world), before)
  }

  async function check() {
    const expected = { subjects, servers: instances.length, isComplete: true }
    for (const one of instances) deepStrictEqual(await one.view(), expected)
  }

  while (instances.length < size) await world.settle(start())
  for (let device = 0; device < subjects; device++) instances[device % size].write(device)
  await windowOf()
  const pingsBefore = { ...world.pings }
  const beforeIdling = totalsOf(world)
  for (let count = 0; count < IDLE_WINDOWS; count++) await windowOf()
  const idle = beyond(totalsOf(world), beforeIdling, IDLE_WINDOWS)
  const pings = beyond(world.pings, pingsBefore, IDLE_WINDOWS)
  const idling = { ...idle, messages: idle.messages + pings.messages, bytes: idle.bytes + pings.bytes }
  const publish = await windowOf(() => instances[0].publish(TEXT), PUBLISHES)
  const close = await windowOf(() => instances.pop().close())
  await check()
  const idleWithoutOne = await windowOf()
  const join = await windowOf(start)
  await check()
  const restart = bus && (await windowOf(() => world.restartServer(RESTART_MS)))
  await check()
  const crash = await windowOf(() => instances.splice(1, 1)[0].kill())
  // The maps wait for the dead instance until it is no peer any more.
  await windowOf()
  await check()
  return {
    idle: beyond(idling, NOTHING, WINDOW_MS / 1_000),
    publish: beyond(publish, idle, PUBLISHES),
    join: beyond(join, idle),
    close: beyond(close, idleWithoutOne),
    crash: beyond(crash, idleWithoutOne),
    ...(restart && { restart: beyond(restart, idle) }),
  }
}

/** @type {(world: VirtualWorld) => Cost} */
function totalsOf({ traffic }) {
  const { user, system } = process.cpuUsage()
  return { ...traffic, cpuMs: (user + system) / 1_000 }
}

/** @type {(cost: Cost, base: Cost, times?: number) => Cost} */
function beyond(cost, base, times = 1) {
  return Object.fromEntries(Object.keys(cost).map((name) => [name, (cost[name] - base[name]) / times]))
}
