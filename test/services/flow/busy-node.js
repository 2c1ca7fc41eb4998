/** A node whose handlers, generator and listener block the event loop. */
import { createNode, defineRequest, defineStream, defineTopic, handle, listen, serve } from '../../../dist/index.js'

const any = () => true
const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const { config, options } = JSON.parse(process.argv[2])
const node = await createNode(config, 2, options)
let heard = 0

const Block = defineRequest({ name: 'block', request: any, reply: any })
handle(node, Block, ({ msg }) => (block(msg), heard), { offer: true }).subscribe()
const Late = defineRequest({ name: 'late', request: any, reply: any })
handle(node, Late, async ({ msg }) => block(await msg), { offer: true }).subscribe()
serve(node, defineStream({ name: 'sync', request: any, value: any }), function* ({ msg }) {
  for (;;) yield block(msg)
}).subscribe()
serve(node, defineStream({ name: 'async', request: any, value: any }), async function* ({ msg }) {
  for (;;) yield block(await msg)
}).subscribe()
listen(node, defineTopic({ name: 'rows', value: any })).subscribe(({ msg }) => (block(msg), heard++))

process.on('disconnect', () => process.exit()).send('ready')
