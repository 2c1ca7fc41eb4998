/**
 * Three clustered NATS servers are killed, stopped and restarted. Three senders audit their
 * envelopes, and two clients judge a store of three replicas. Each node has a user of its own.
 */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { authorization, startNatsCluster } from '../../harness/nats.js'
import { oneOf } from '../common/one-of.js'
import { judge } from '../raft/judge.js'
import { withHarness } from '../common/run-harness.js'
import { withDirectory } from '../../harness/temp-folder.js'

const REPLICAS = [1, 2, 3]
const CLIENTS = [4, 5]
const SENDERS = [6, 7, 8]
/** Long enough for clients to leave the server, and for the other servers to cut its routes. */
const HANG_MS = 12_000

export const about =
  'envelopes and a store while three NATS servers are killed, stopped and restarted'

export const options = {
  rounds: { default: 2, about: 'how often each kind of fault happens' },
  seed: { default: 1, about: 'seed of the faults' },
}

export { natsAbsence as absence } from '../../harness/nats.js'

export const variants = [{}]

/** @param {{ rounds: number, seed: number }} settings */
export async function run(settings) {
  const password = (process.env.RX_CLUSTER_NATS_PASSWORD = randomUUID())
  const users = [...REPLICAS, ...CLIENTS, ...SENDERS].map((pid) => [`node-${pid}`, [pid]])
  const servers = await startNatsCluster(
    authorization('faults', Object.fromEntries(users), password),
  )
  try {
    return await withDirectory((directory) =>
      withHarness(60 * settings.rounds + 90, async (harness) =>
        inject(servers, await startNodes(harness, servers, directory, settings), settings),
      ),
    )
  } finally {
    for (const server of servers) server.close()
  }
}

async function startNodes(harness, servers, directory, { seed }) {
  const start = (file, pids, known) =>
    Promise.all(
      pids.map((pid) => {
        // Each node knows two servers, so that some traffic always crosses a route.
        const urls = servers.filter((_, at) => at !== pid % 3).map(({ url }) => url)
        const config = {
          cluster: 'faults',
          nats: { servers: urls, user: 'node-{pid}' },
          peers: known.map((one) => ({ pid: one, endpoint: `nats://node-${one}` })),
          connect: pid % 2 === 0 ? 'lazy' : 'eager',
        }
        const store = {
          members: REPLICAS,
          folder: join(directory, `${pid}`),
          seed: seed * 10 + pid,
        }
        return harness.start(`node ${pid}`, file, { config, pid, ...store })
      }),
    )
  return {
    replicas: await start('raft/replica.js', REPLICAS, [...REPLICAS, ...CLIENTS]),
    clients: await start('raft/client.js', CLIENTS, [...REPLICAS, ...CLIENTS]),
    senders: await start('nats/sender.js', SENDERS, SENDERS),
  }
}

async function inject(servers, { replicas, clients, senders }, { rounds, seed }) {
  const ask = (children, command) => Promise.all(children.map((child) => child.ask(command)))
  const random = seededRandom(seed)
  await ask(replicas, 'ready')
  await ask(clients, 'recover')
  await ask([...clients, ...senders], 'run')
  const startMs = performance.now()
  let recoverMs = 0
  for (let round = 0; round < rounds; round++) {
    for (const [kind, fault] of Object.entries(faultsOf(servers, random))) {
      await sleep(500 + random() * 1_000)
      await fault()
      const ms = Math.round(Math.max(...(await ask(clients, 'recover'))))
      console.error(`  ${kind}; the next write took ${ms} ms`)
      recoverMs = Math.max(recoverMs, ms)
    }
  }
  await ask([...clients, ...senders], 'stop')
  const seconds = Math.round((performance.now() - startMs) / 1_000)
  const [results, reports] = [await ask(clients, 'result'), await ask(senders, 'report')]
  await Promise.all([...clients, ...senders, ...replicas].map((child) => child.close()))
  const { problems, answered, linearizable } = judge(results)
  const sum = (field) => reports.reduce((total, report) => total + report[field], 0)
  const wrong = {
    lost: sum('messages') - sum('received'),
    ...Object.fromEntries(
      ['duplicated', 'reordered', 'damaged', 'dead'].map((field) => [field, sum(field)]),
    ),
  }
  for (const [what, count] of Object.entries(wrong))
    if (count !== 0) problems.push(`${count} envelopes are ${what}`)
  if (linearizable !== 'yes') problems.push(`linearizable: ${linearizable}`)
  const store = { answered, linearizable: linearizable === 'yes', recoverMs }
  return {
    ok: problems.length === 0,
    messages: sum('messages'),
    ...wrong,
    ...store,
    seconds,
    problems,
  }
}

/** @returns {Record<string, () => Promise<unknown>>} by kind: injects the fault, and ends it */
function faultsOf(servers, random) {
  const any = () => oneOf(random, servers)
  const restart = async (server, signal) => {
    await server.kill(signal)
    await sleep(500 + random() * 1_500)
    await server.start()
  }
  const stop = async (server, ms, end) => {
    server.stop()
    await sleep(ms)
    await end(server)
  }
  return {
    killed: () => restart(any()),
    stopped: () => stop(any(), 2_000, (server) => server.resume()),
    restarted: () => restart(any(), 'SIGINT'),
    'all killed': () => Promise.all(servers.map((server) => restart(server))),
    'stopped, then killed': () => stop(any(), 1_000, restart),
    hanging: () => stop(any(), HANG_MS, (server) => server.resume()),
  }
}
