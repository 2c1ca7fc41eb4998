/** One end of an import, as the users of each contender would write it. Pid 0 publishes. */
import { serve } from '../runner/worker-pool.js'

/**
 * @typedef {{ id: number, text: string }} Row
 * @typedef {(rows: Row[]) => PromiseLike<unknown>} Send publishes a batch, and waits
 * @typedef {(settings: any) => Promise<Send>} Open
 */

const BATCH_ROWS = 1_000
const TEXT = 'x'.repeat(1_000)

let heard = 0
/** @type {Send} */
let send

/** @type {Open} */
async function openTopic({ config, pid, options }) {
  const { library: rx, rxjs } = await import('../runner/adapters.js')
  // Redis checks no schema either.
  const Rows = rx.defineTopic({ name: 'rows', value: (value) => typeof value === 'object' })
  const node = await rx.createNode(config, pid, options)
  await rxjs.firstValueFrom(node.ready())
  if (pid > 0)
    await new Promise((ready) => rx.listen(node, Rows, '>', { ready }).subscribe(() => heard++))
  return async (rows) => {
    for (const row of rows) rx.publishOne(node, Rows, 'row', row)
    if (!(await rx.whenPublished(node, Rows))) throw new Error('a batch was not confirmed')
  }
}

/** @type {Open} */
async function openRedis({ redis, pid }) {
  const { Redis } = await import('ioredis')
  const client = new Redis({ host: '127.0.0.1', ...redis })
  client.on('message', (_, text) => JSON.parse(text) && heard++)
  await (pid > 0 ? client.subscribe('rows') : client.ping())
  return (rows) =>
    client.pipeline(rows.map((row) => ['publish', 'rows', JSON.stringify(row)])).exec()
}

/** @type {(count: number) => Promise<void>} */
async function publish(count) {
  for (let start = 0; start < count; start += BATCH_ROWS) {
    const length = Math.min(BATCH_ROWS, count - start)
    await send(Array.from({ length }, (_, index) => ({ id: start + index, text: TEXT })))
    heard += length
  }
}

serve(
  {
    open: async (settings) => {
      send = await (settings.redis === undefined ? openTopic : openRedis)(settings)
    },
    publish,
    heard: () => heard,
    peakBytes: () => 1_024 * process.resourceUsage().maxRSS,
  },
  () => heard,
)
