// @ts-check
/** What an instance does in addition with `--busy`: other work, many maps and large replies. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { defineTopic, publishOne, retainedMap, subjectToken } from 'rx-cluster'
import { filter, firstValueFrom } from 'rxjs'
import { z } from 'zod'

/** @typedef {import('rx-cluster').ClusterNode} ClusterNode */

/** A turn of the event loop in an HTTP server with a queue. */
const TURN_MS = 100
/** The number that the manual's recipe for shared state names. */
const DEVICES = 2_500
/** A page of a list, as one call in five asks for it. */
const LARGE_REPLY = { bytes: 20 * 1_024, share: 0.2 }

const Readings = defineTopic({ name: 'readings', value: z.string(), retain: 1 })
let readings = 0

/** Blocks the thread in every turn from now on. It uses no core, so that two suffice for all instances. */
export async function doOtherWork() {
  const sleeper = new Int32Array(new SharedArrayBuffer(4))
  for (;;) {
    await nextTurn()
    Atomics.wait(sleeper, 0, 0, TURN_MS)
  }
}

/** @param {string} reply @returns {string} */
export function padSome(reply) {
  return Math.random() < LARGE_REPLY.share ? reply.padEnd(LARGE_REPLY.bytes) : reply
}

/**
 * Opens the recipe's maps: one of the whole topic, and one for each device.
 *
 * @param {ClusterNode} node
 * @param {(id: string) => void} onReading called when the map of a device shows a reading
 */
export async function followDevices(node, onReading) {
  const all = retainedMap(node, Readings)
  all.subscribe()
  if (!(await firstValueFrom(all.whenComplete()))) throw new Error('the devices did not load')
  for (let device = 0; device < DEVICES; device++) {
    retainedMap(node, Readings, `${device}.*`).subscribe(({ changes }) => {
      for (const change of changes) {
        if (change.type === 'set' && change.subject !== `${device}.model`) onReading(change.value)
      }
    })
  }
}

/** Gives each device its first value. @param {ClusterNode} node */
export function registerDevices(node) {
  for (let device = 0; device < DEVICES; device++) {
    publishOne(node, Readings, `${device}.model`, 'thermostat')
  }
}

/** Resolves once this instance has the first value of each device. @param {ClusterNode} node */
export async function awaitDevices(node) {
  const all = retainedMap(node, Readings)
  await firstValueFrom(all.pipe(filter(({ values }) => values.size >= DEVICES)))
}

/**
 * Writes to the next device. No other reading replaces this one, so every instance must show it.
 *
 * @param {ClusterNode} node
 * @param {string} id
 */
export function writeReading(node, id) {
  publishOne(node, Readings, `${readings++ % DEVICES}.${subjectToken(id)}`, id)
}
