/** One worker of `main.ts`. At a signal, it takes no more jobs, and finishes the running ones. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode, serve } from 'rx-cluster'
import { Render } from './render.ts'

async function* render(frames: number, signal: AbortSignal): AsyncGenerator<number> {
  if (frames < 1) throw Object.assign(new Error('nothing to render'), { code: 'NO_FRAMES' })
  for (let done = 1; done <= frames; done++) {
    await sleep(10, undefined, { signal })
    yield (100 * done) / frames
  }
}

const [pid, configJson = ''] = process.argv.slice(2)
const node = await createNode(JSON.parse(configJson), Number(pid))
const options = { concurrency: 4, until: node.closing }
serve(node, Render, ({ msg: frames }, { signal }) => render(frames, signal), options).subscribe()
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => node.close().then(() => process.exit()))
}
process.send?.('ready')
