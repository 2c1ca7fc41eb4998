/** The CPU time of one value among few and many streams or records; both nodes are in this process. */
import * as t from 'io-ts'
import { freePorts } from '../../harness/ports.js'
import { library as rx, rxjs } from '../runner/adapters.js'
import { median, ratio } from '../runner/contest.js'
import { serve } from '../runner/worker-pool.js'

/** The values of one round trip, each for another stream or record. */
const BURST = 40
const Values = rx.defineStream({ name: 'values', request: t.number, value: t.number })
const Topic = rx.defineTopic({ name: 'topic', value: t.number })
const Here = rx.definePresence({ name: 'here', value: t.number })

/** Each carries the values of all sources from `from` to `to`, and emits there for every one. */
const CASES = {
  value: {
    sizes: [40, 4_000],
    connect: (from, to, sources) => {
      rx.serve(from, Values, ({ msg }) => sources[msg]).subscribe()
      return sources.map((_, index) => rx.observe(to, from.pid, Values, index))
    },
  },
  publish: {
    sizes: [100, 10_000],
    connect: (from, to, sources) =>
      sources.map((source, index) => {
        source.pipe(rx.publish(from, Topic, `users.${index}`)).subscribe()
        return rx.listen(to, Topic, `users.${index}`)
      }),
  },
  presence: {
    sizes: [100, 10_000],
    connect: (from, to, sources) => {
      for (const [index, source] of sources.entries()) {
        source.pipe(rxjs.startWith(0), rx.track(from, Here, `${index}`)).subscribe()
      }
      return [rx.presence(to, Here).pipe(rxjs.mergeMap(({ changes = [] }) => changes))]
    },
  },
}
let progress = 0

/** @type {(connect: Function, size: number, count: number, runs: number) => Promise<number>} */
async function microsOf(connect, size, count, runs) {
  const peers = (await freePorts(2)).map((port, pid) => ({
    pid,
    endpoint: `tcp://127.0.0.1:${port}`,
  }))
  const nodes = await Promise.all(
    peers.map(({ pid }) => rx.createNode({ cluster: 'bench', peers }, pid)),
  )
  await Promise.all(nodes.map((node) => rxjs.firstValueFrom(node.ready())))
  const sources = Array.from({ length: size }, () => new rxjs.Subject())
  const arrived = new rxjs.Subject()
  const running = connect(...nodes, sources).map((values) => values.subscribe(() => arrived.next()))
  await Promise.all(nodes.map((node) => rxjs.firstValueFrom(rx.synced(node))))
  await rxjs.firstValueFrom(rxjs.interval(10).pipe(rxjs.filter(() => sources.at(-1).observed)))
  const micros = []
  for (let round = 0; round <= runs; round++, progress++) {
    const start = process.cpuUsage()
    for (let sent = 0; sent < count;) {
      const all = rxjs.lastValueFrom(arrived.pipe(rxjs.take(BURST)))
      for (let left = BURST; left > 0; left--) sources[sent++ % size].next(sent)
      await all
    }
    const { user, system } = process.cpuUsage(start)
    if (round > 0) micros.push(ratio([user + system], [count]))
  }
  for (const one of running) one.unsubscribe()
  await Promise.all(nodes.map((node) => node.close()))
  return median(micros)
}

/** @type {(settings: { values: number, runs: number }) => Promise<object>} */
async function measure({ values, runs }) {
  const result = {}
  for (const [name, { sizes, connect }] of Object.entries(CASES)) {
    const micros = []
    for (const size of sizes) micros.push(await microsOf(connect, size, values / 4, runs))
    result[name] = { sizes, micros, ratio: ratio([micros[1]], [micros[0]]) }
  }
  return result
}

serve({ measure }, () => progress)
