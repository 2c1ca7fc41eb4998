/** The samples of the manual and the examples that keep using a store, and how to see that each works. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Cron } from 'croner'
import { transformSync } from 'rolldown/utils'
import * as rx from 'rxjs'
import { z } from 'zod'
import { connectStore, updateOnce, whileLeader } from '../../src/raft.ts'
import { read } from '../guards/sources.ts'
import { sampleOf } from './samples.ts'

export interface StoreSample {
  /** It finds `node`, `store`, `replica`, `cleanUp` and `console` in its scope. */
  readonly code: string
  /** Whether it runs on the members of the group. Otherwise it runs on its clients. */
  readonly needsReplica?: boolean
  /** The key that each process holds, given its pid. */
  readonly keyOf?: (pid: number) => string
  /** What each process logs within two minutes of a write to the key `probe`. */
  readonly logs?: { readonly probe: string; readonly text: string }
  /** Whether one process at a time calls `cleanUp`, at least every two minutes. */
  readonly isJob?: boolean
}

const REGISTRY = read('examples/service-registry/main.ts')

/** Returns the part between blank lines that has the marker. */
function paragraphOf(code: string, marker: string): string {
  const paragraph = code.split('\n\n').find((text) => text.includes(marker))
  if (paragraph === undefined) throw new Error(`no paragraph has: ${marker}`)
  return paragraph
}

const ofReference = (marker: string) =>
  paragraphOf(sampleOf('docs/store/store.md', marker), marker)

export const SCHEDULE_ONCE = read('examples/jobs/on-schedule-once.ts')

export const STORE_SAMPLES: Readonly<Record<string, StoreSample>> = {
  'the lease of the reference': {
    code: ofReference('.lease(').replace("'online/1'", '`online/${node.pid}`'),
    keyOf: (pid) => `online/${pid}`,
  },
  'the singleton of the reference': { code: ofReference('.singleton('), isJob: true },
  'the watchMap of the reference': {
    code: ofReference('.watchMap('),
    logs: { probe: 'stock/probe', text: 'stock/probe' },
  },
  'the watchAll of the reference': {
    code: /^store\.watchAll.*/m.exec(ofReference('.watchAll('))![0],
    logs: { probe: 'probe', text: 'probe' },
  },
  'the whileLeader of the reference': {
    code: sampleOf('docs/store/state-machines.md', 'whileLeader('),
    needsReplica: true,
    isJob: true,
  },
  'the whileLeader of the docstring': {
    code: sampleOf('src/raft/replication/while-leader.ts', 'whileLeader('),
    needsReplica: true,
    isJob: true,
  },
  'the lease of the tutorial': {
    code: sampleOf('docs/store/first-store.md', '.lease('),
    needsReplica: true,
    keyOf: (pid) => `online/${pid}`,
    logs: { probe: 'online/probe', text: 'probe' },
  },
  'the singleton of the tutorial': {
    code: sampleOf('docs/store/first-store.md', '.singleton(').replace(
      /console\.log\(.*/,
      'await cleanUp(value, signal)',
    ),
    needsReplica: true,
    isJob: true,
  },
  'register of the service registry': {
    code: `${paragraphOf(REGISTRY, 'function register')}\nregister(store, node.pid, 'address').subscribe()`,
    keyOf: (pid) => `services/${pid}`,
  },
  'the watcher of the service registry': {
    code: `${paragraphOf(REGISTRY, 'function changesOf')}\nchangesOf(store).subscribe(console.log)`,
    logs: { probe: 'services/probe', text: 'services/probe is up' },
  },
  'the stock': {
    code: `${read('examples/state/stock.ts')}
      const { add } = stockOf(node, [1, 2, 3])
      const order = () => add('lamps', 1, crypto.randomUUID()).then(() => console.log('added'), console.error)
      setInterval(order, 20_000)`,
    logs: { probe: 'probe', text: 'added' },
  },
  onScheduleOnce: {
    code: `${SCHEDULE_ONCE}\nonScheduleOnce(store, 'job', new Cron('* * * * *'), ({ signal }) => cleanUp(0, signal))`,
    isJob: true,
  },
}

/** Runs code that may use RxJS, the imports of the samples, and the given names. */
export function runSample(code: string, names: Record<string, unknown>): unknown {
  const body = transformSync('sample.ts', code.replaceAll(/^import .*\n|^export /gm, '')).code
  const imports = { ...rx, Cron, connectStore, sleep, updateOnce, whileLeader, z }
  const scope = Object.entries({ ...imports, ...names }).filter(([name]) =>
    /^(?!default$)\w+$/.test(name),
  )
  // oxlint-disable-next-line typescript/no-implied-eval -- each simulated process needs its own scope
  const run = new Function(...scope.map(([name]) => name), `{${body}\n}`)
  return run(...scope.map(([, value]) => value))
}
