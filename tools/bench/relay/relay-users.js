/**
 * The users of the relay: they post webhooks, and read the event streams. They share the cores with the
 * instances, so they post on bare sockets, which cost far less than the client of `node:http`.
 */
import { once } from 'node:events'
import { get } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { nowMs, serve } from '../runner/worker-pool.js'
import { sequenceOf, webhookOf } from './webhook.js'

/**
 * @typedef {import('node:net').Socket} Socket
 * @typedef {{ sent: number, lost: number, perSecond: number, p99Ms: number }} Outcome
 */

const HOST = '127.0.0.1'
/** A message is lost if the streams are silent for this long. It outlasts a reconnection. */
const SILENCE_MS = 5_000

/** The instances, each with its unused connections. @type {{ port: number, idle: Socket[] }[]} */
let instances = []
let sequence = 0
/** The messages that some stream still lacks. @type {Map<number, { sentMs: number, lacking: number }>} */
const underway = new Map()
/** For each message of this load that all streams have, how long that took. @type {number[]} */
let delaysMs = []
let deliveredMs = 0

/** @type {(port: number) => Promise<void>} */
async function openStream(port) {
  const [response] = await once(get({ host: HOST, port, agent: false }), 'response')
  let rest = ''
  response.setEncoding('latin1').on('data', (chunk) => {
    const events = (rest + chunk).split('\n\n')
    rest = events.pop()
    for (const event of events) noteArrival(sequenceOf(event))
  })
}

/** @type {(arrived: number) => void} */
function noteArrival(arrived) {
  const message = underway.get(arrived)
  if (message === undefined || --message.lacking > 0) return
  underway.delete(arrived)
  deliveredMs = nowMs()
  delaysMs.push(deliveredMs - message.sentMs)
}

/** Posts a webhook to the next instance, and waits for the response. @type {() => Promise<void>} */
async function post() {
  const { port, idle } = instances[++sequence % instances.length]
  const socket = idle.pop() ?? connect({ host: HOST, port, noDelay: true })
  const body = webhookOf(sequence)
  const headers = `host: ${HOST}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`
  underway.set(sequence, { sentMs: nowMs(), lacking: instances.length })
  socket.write(`POST / HTTP/1.1\r\n${headers}\r\n\r\n${body}`)
  // The response is one short write, which loopback does not split.
  const [response] = await once(socket, 'data')
  if (!response.includes('HTTP/1.1 204')) throw new Error(`a webhook was refused: ${response}`)
  idle.push(socket)
}

/** Runs a load, which lasts until its last delivery. @type {(load: () => Promise<unknown>) => Promise<Outcome>} */
async function outcomeOf(load) {
  underway.clear()
  delaysMs = []
  const startMs = nowMs()
  await load()
  const postedMs = nowMs()
  while (underway.size > 0 && nowMs() - Math.max(postedMs, deliveredMs) < SILENCE_MS) await sleep(1)
  if (delaysMs.length === 0) throw new Error('no webhook has reached all streams')
  return {
    sent: delaysMs.length + underway.size,
    lost: underway.size,
    perSecond: (1_000 * delaysMs.length) / (Math.max(postedMs, deliveredMs) - startMs),
    p99Ms: delaysMs.toSorted((a, b) => a - b)[Math.floor(0.99 * delaysMs.length)],
  }
}

/** Keeps requests pending, for a time or a count. @type {(load: { pending: number, ms?: number, count?: number }) => Promise<unknown>} */
function saturate({ pending, ms = Infinity, count = Infinity }) {
  const endMs = nowMs() + ms
  const last = sequence + count
  const postInTurn = async () => {
    while (nowMs() < endMs && sequence < last) await post()
  }
  return Promise.all(Array.from({ length: pending }, postInTurn))
}

/** Posts on schedule, however late the responses are. @type {(load: { rate: number, ms: number }) => Promise<unknown>} */
async function pace({ rate, ms }) {
  const startMs = nowMs()
  const responses = []
  for (let index = 0; index < (rate * ms) / 1_000; index++) {
    const waitMs = startMs + (1_000 * index) / rate - nowMs()
    if (waitMs > 0) await sleep(waitMs)
    responses.push(post())
  }
  return Promise.all(responses)
}

serve(
  {
    connect: async (ports) => {
      instances = ports.map((port) => ({ port, idle: [] }))
      await Promise.all(ports.map(openStream))
    },
    saturate: (load) => outcomeOf(() => saturate(load)),
    pace: (load) => outcomeOf(() => pace(load)),
  },
  () => deliveredMs,
)
