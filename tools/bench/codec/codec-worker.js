/** One end of one codec, alone in its process: it either encodes or decodes. */
import { deepStrictEqual } from 'node:assert'
import { loadSeededRandom } from '../runner/adapters.js'
import { serve } from '../runner/worker-pool.js'
import { check } from './codec-check.js'
import { openContender } from './codec-contenders.js'
import { SHAPES } from './codec-messages.js'

/** Each shape has at least this many messages, and this many bytes of them. */
const MESSAGES_MIN = 32
const BYTES_MIN = 500_000

const UUID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g

/** By shape: the messages or their bytes, and where in those bytes the UUIDs begin. */
const inputs = new Map()
let renewals = 0
let work
let checkedWork

/**
 * Makes the inputs. The decoding end drops the messages, because a receiver does not have them.
 * @type {(settings: { name: string, end: string }) => Promise<Record<string, number>>}
 * @returns the mean bytes of a message, for each shape that the contender can carry
 */
async function open({ name, end }) {
  const contender = await openContender(name)
  const { encodeOnly = contender.encode, decodeOwned = contender.decode } = contender
  const isEncoder = end === 'encode'
  work = isEncoder ? encodeOnly : decodeOwned
  checkedWork = isEncoder
    ? (message) => {
        check(message)
        return encodeOnly(message)
      }
    : (bytes) => check(decodeOwned(bytes))
  const seededRandom = await loadSeededRandom()
  const sizes = {}
  for (const [shape, make] of Object.entries(SHAPES)) {
    if (contender.format === 'JSON' && shape.startsWith('bytes')) continue
    const random = seededRandom(1)
    const values = []
    let total = 0
    while (values.length < MESSAGES_MIN || total < BYTES_MIN) {
      const message = make(random)
      const bytes = Buffer.from(contender.encode(message))
      if (values.length === 0 && contender.format !== 'JSON') {
        deepStrictEqual(asPlain(contender.decode(bytes)), asPlain(message), `${name} changes ${shape}`)
      }
      values.push(isEncoder ? message : bytes)
      total += bytes.length
    }
    inputs.set(shape, { values, ids: isEncoder ? [] : values.flatMap(idsIn) })
    sizes[shape] = Math.round(total / values.length)
  }
  return sizes
}

/**
 * Returns the nanoseconds of CPU time for one message, including garbage collection.
 * @type {(settings: { shape: string, isChecked: boolean, ms: number }) => number}
 */
function time({ shape, isChecked, ms }) {
  const { values, ids } = inputs.get(shape)
  const run = isChecked ? checkedWork : work
  let calls = 0
  let us = 0
  while (us < ms * 1_000) {
    renewIds(ids)
    const before = process.cpuUsage()
    for (const value of values) run(value)
    const { user, system } = process.cpuUsage(before)
    us += user + system
    calls += values.length
  }
  return (us * 1_000) / calls
}

/** @type {(bytes: Buffer) => { bytes: Buffer, at: number }[]} */
function idsIn(bytes) {
  return Array.from(bytes.toString('latin1').matchAll(UUID), ({ index }) => ({ bytes, at: index }))
}

/**
 * Changes the first digits of each UUID. V8 remembers the keys of objects and their order, so it
 * decodes the same ids much faster a second time.
 * @type {(ids: { bytes: Buffer, at: number }[]) => void}
 */
function renewIds(ids) {
  const digits = Buffer.from((++renewals).toString(16).padStart(4, '0'))
  for (const { bytes, at } of ids) bytes.set(digits, at)
}

/** Removes what may differ: the class of an instance or of bytes. @type {(value: unknown) => unknown} */
function asPlain(value) {
  if (value instanceof Uint8Array) return Buffer.from(value)
  if (Array.isArray(value)) return value.map(asPlain)
  if (typeof value !== 'object' || value === null || value instanceof Date) return value
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, asPlain(one)]))
}

serve({ open, time })
