/** A script that publishes rows and closes, or a server that is slow until it gets a line of input. */
import { defineTopic, joinCluster, listen, publishOne } from 'rx-cluster'

const { options, retain, count, isScript } = JSON.parse(process.argv[2])
const Rows = defineTopic({ name: 'rows', value: Array.isArray, retain })
const node = await joinCluster({ ...options, minPeers: isScript ? 2 : undefined })

if (isScript) {
  for (let n = 0; n < count; n++) publishOne(node, Rows, 'row', [n, 'x'.repeat(500)])
  await node.close()
  process.exit()
}

const cell = new Int32Array(new SharedArrayBuffer(4))
let workMs = 2
let heard = 0
process.stdin.once('data', () => (workMs = 0))
const sinks = { ready: () => console.log('ready'), missed: () => console.log('missed') }
listen(node, Rows, '>', sinks).subscribe(({ msg: [n], replayed }) => {
  if (n !== heard++ || replayed) console.log(`row ${n} is out of place`)
  if (heard === count) console.log('all')
  Atomics.wait(cell, 0, 0, workMs)
})
