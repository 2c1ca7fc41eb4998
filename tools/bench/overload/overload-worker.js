// @ts-check
/** The provider, the gateway or the caller, as the users of each contender would write it. */
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { library as rx, rxjs } from '../runner/adapters.js'
import { nowMs, serve } from '../runner/worker-pool.js'

/**
 * @typedef {{ name: string, ports: number[], limit: import('./overload.js').Limit, timeoutMs: number, warmUpCalls: number }} Setup
 * @typedef {(job: number, outer?: any) => Promise<any>} Call with the context of a gateway's own call
 * @typedef {{ provide(setup: Setup, at: number, inner?: Call): Promise<unknown>, connect(setup: Setup, at: number, to: number): Promise<Call> }} Contender
 */

/** Their pids, and the indexes of their ports. */
const [PROVIDER, CALLER, GATEWAY] = [0, 1, 2]
const HOST = '127.0.0.1'
/** Not 0, which grpc-js takes for a missing request. */
const NO_WORK = 0.5
const require = createRequire(new URL('../package.json', import.meta.url))

/** @param {Setup['limit']} limit @param {number} job @returns {number | Promise<number>} */
function work({ workMs, concurrency }, job) {
  if (job === NO_WORK) return job
  if (concurrency !== undefined) return sleep(workMs, job)
  for (const endMs = nowMs() + workMs; nowMs() < endMs;);
  return job
}

/**
 * Neither gRPC nor Nest limits its handlers, so their users put a queue such as p-limit in front.
 *
 * @param {Setup['limit']} limit
 * @returns {(job: number, isWanted: () => boolean) => Promise<number>}
 */
function limited(limit) {
  /** @type {((value?: unknown) => void)[]} */
  const waiting = []
  let free = limit.concurrency ?? Infinity
  return async (job, isWanted) => {
    if (free-- <= 0) await new Promise((resolve) => waiting.push(resolve))
    try {
      return isWanted() ? await work(limit, job) : -1
    } finally {
      free++
      waiting.shift()?.()
    }
  }
}

/** @type {Promise<any> | undefined} */
let opened

/** @param {Setup} setup @param {number} pid */
function openNode({ ports }, pid) {
  const peers = ports.map((port, at) => ({ pid: at, endpoint: `tcp://${HOST}:${port}` }))
  return (opened ??= rx.createNode({ cluster: 'bench', peers }, pid))
}

/** @param {unknown} value */
const isNumber = (value) => typeof value === 'number'
/** @param {number} pid of its handler */
const jobAt = (pid) => rx.defineRequest({ name: `job-${pid}`, request: isNumber, reply: isNumber })

/** @param {number} job */
const serialize = (job) => Buffer.from(`${job}`)
/** @param {Buffer} bytes */
const deserialize = (bytes) => Number(`${bytes}`)
const GRPC_JOB = {
  path: '/Jobs/Run',
  requestStream: false,
  responseStream: false,
  requestSerialize: serialize,
  requestDeserialize: deserialize,
  responseSerialize: serialize,
  responseDeserialize: deserialize,
}

/** @type {Record<string, Contender>} */
const CONTENDERS = {
  'rx-cluster': {
    provide: async (setup, at, inner) => {
      const options = { offer: true, concurrency: inner ? Infinity : setup.limit.concurrency }
      /** @param {{ msg: number }} request @param {number} _ @param {object} context */
      const handler = ({ msg }, _, context) =>
        inner?.(msg, context).then((reply) => reply.msg) ?? work(setup.limit, msg)
      rx.handle(await openNode(setup, at), jobAt(at), handler, options).subscribe()
    },
    connect: async (setup, at, to) => {
      const [node, Job, { timeoutMs }] = [await openNode(setup, at), jobAt(to), setup]
      await rxjs.firstValueFrom(rx.providers(node, Job).pipe(rxjs.filter((/** @type {number[]} */ pids) => pids.length > 0)))
      return (job, outer) =>
        rxjs.firstValueFrom(rx.request(node, rx.oneOf(), Job, job, outer ? { signal: outer.signal } : { timeoutMs }))
    },
  },
  grpc: {
    provide: ({ limit, ports }, at, inner) => {
      const grpc = require('@grpc/grpc-js')
      const [server, runJob] = [new grpc.Server(), limited(limit)]
      /** @param {any} call @param {Function} callback */
      const run = async (call, callback) => {
        const isWanted = () => !call.cancelled && Date.now() < call.getDeadline()
        const result = await (inner?.(call.request, call).catch(() => -1) ?? runJob(call.request, isWanted))
        callback(result < 0 ? { code: grpc.status.DEADLINE_EXCEEDED } : null, result)
      }
      server.addService({ run: GRPC_JOB }, { run })
      const credentials = grpc.ServerCredentials.createInsecure()
      return promisify(server.bindAsync).call(server, `${HOST}:${ports[at]}`, credentials)
    },
    connect: async ({ ports, timeoutMs }, _, to) => {
      const grpc = require('@grpc/grpc-js')
      const Client = grpc.makeGenericClientConstructor({ run: GRPC_JOB }, 'Jobs')
      const options = { 'grpc.enable_http_proxy': 0 }
      const client = new Client(`${HOST}:${ports[to]}`, grpc.credentials.createInsecure(), options)
      await promisify(client.waitForReady).call(client, Date.now() + 10_000)
      const run = promisify(client.run).bind(client)
      return (job, parent) => run(job, parent ? { parent } : { deadline: Date.now() + timeoutMs })
    },
  },
  nest: {
    provide: async ({ limit, ports }, at, inner) => {
      const { ServerTCP } = require('@nestjs/microservices')
      const [server, runJob] = [new ServerTCP({ host: HOST, port: ports[at] }), limited(limit)]
      // A handler cannot learn that its caller has left.
      server.addHandler('job', (/** @type {number} */ job) => inner?.(job) ?? runJob(job, () => true))
      await new Promise((resolve) => server.listen(resolve))
    },
    connect: async ({ ports, timeoutMs }, _, to) => {
      const { ClientTCP } = require('@nestjs/microservices')
      const client = new ClientTCP({ host: HOST, port: ports[to] })
      await client.connect()
      return (job) => rxjs.firstValueFrom(client.send('job', job).pipe(rxjs.timeout(timeoutMs)))
    },
  },
}

/** @type {{ call: Call, timeoutMs: number }} */
let connection
let sent = 0

/**
 * Calls at a fixed rate, whether or not answers come, and counts the calls after the warm-up.
 *
 * @param {{ perSecond: number, warmUpMs: number, seconds: number }} load
 * @returns {Promise<import('./overload.js').Figures>}
 */
async function offerLoad({ perSecond, warmUpMs, seconds }) {
  const { call, timeoutMs } = connection
  /** @type {number[]} */
  const latencies = []
  /** @type {Record<string, number>} */
  const errors = {}
  /** @param {string} code */
  const countError = (code) => void (errors[code] = (errors[code] ?? 0) + 1)
  const fromMs = nowMs() + warmUpMs
  const untilMs = fromMs + 1_000 * seconds
  // By the time of the outcome: at the end of a load, a queue would bring more than the capacity.
  const isMeasured = () => nowMs() >= fromMs && nowMs() < untilMs
  for (let dueMs = nowMs(); dueMs < untilMs; dueMs += 1_000 / perSecond) {
    if (dueMs > nowMs()) await sleep(dueMs - nowMs())
    const sentMs = nowMs()
    call(++sent).then(
      () => {
        if (!isMeasured()) return
        if (nowMs() - sentMs <= timeoutMs) latencies.push(nowMs() - sentMs)
        else countError('late')
      },
      (error) => isMeasured() && countError(`${error.code ?? error.name}`),
    )
  }
  await sleep(Math.max(0, untilMs - nowMs()))
  const p99Ms = latencies.toSorted((a, b) => a - b)[Math.ceil(0.99 * latencies.length) - 1]
  return {
    perSecond: Math.round(latencies.length / seconds),
    p99Ms: p99Ms === undefined ? null : Math.round(p99Ms),
    errors,
  }
}

serve(
  {
    provide: async (/** @type {Setup} */ setup) =>
      void (await CONTENDERS[setup.name]?.provide(setup, PROVIDER)),
    relay: async (/** @type {Setup} */ setup) => {
      const contender = /** @type {Contender} */ (CONTENDERS[setup.name])
      await contender.provide(setup, GATEWAY, await contender.connect(setup, GATEWAY, PROVIDER))
    },
    connect: async (/** @type {Setup} */ setup) => {
      const to = setup.limit.hasGateway ? GATEWAY : PROVIDER
      const call = await /** @type {Contender} */ (CONTENDERS[setup.name]).connect(setup, CALLER, to)
      // The first calls load code at both ends, and may miss their timeout.
      const callPatiently = (/** @type {number} */ job) =>
        rxjs.firstValueFrom(rxjs.defer(() => call(job)).pipe(rxjs.retry(5)))
      await callPatiently(++sent)
      const callers = [1, 2, 3, 4].map(async () => {
        for (let count = 0; count < setup.warmUpCalls / 4; count++) await callPatiently(NO_WORK)
      })
      await Promise.all(callers)
      connection = { call, timeoutMs: setup.timeoutMs }
    },
    load: offerLoad,
  },
  () => sent,
)
