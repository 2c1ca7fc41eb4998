/** Serves counters with one owner per key. Node 1 also counts them up, and prints each result. */
import { setTimeout as sleep } from 'node:timers/promises'
import { firstValueFrom } from 'rxjs'
import * as rx from '../../../../dist/index.js'

const any = () => true
const Counts = rx.defineTopic({ name: 'counts', value: any, retain: 1 })
const Add = rx.defineRequest({ name: 'add', request: any, reply: any })
const { config, pid } = JSON.parse(process.argv[2])
const node = await rx.createNode(config, pid)
const counts = rx.retainedMap(node, Counts)
counts.subscribe()
node.deadLetters.subscribe()

function add({ msg: key }) {
  rx.publishOne(node, Counts, key, (counts.values.get(key) ?? 0) + 1)
  return counts.values.get(key)
}
async function countUp(key) {
  for (; ; await sleep(20)) {
    await firstValueFrom(rx.request(node, rx.oneOf({ key }), Add, key)).then(
      ({ pid, msg }) => console.log(JSON.stringify({ key, owner: pid, count: msg })),
      ({ code }) => console.error(code),
    )
  }
}
rx.handle(node, Add, add, { offer: true }).subscribe()
rx.providers(node, Add).subscribe((pids) => console.log(`providers ${pids}`))
process.stdin.once('data', () => [...'abcdefghijkl'].forEach(countUp))
