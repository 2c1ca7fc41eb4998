/** Sends numbers to its peer as topic messages and as Nest events, and prints those that it gets. */
import 'reflect-metadata'
import { map } from 'rxjs'
import * as rx from '../../../../dist/index.js'
import { ClusterClient, ClusterServer } from '../../../../dist/nestjs.js'

const Numbers = rx.defineTopic({ name: 'numbers', value: Number.isInteger })
const { config, pid } = JSON.parse(process.argv[2])
const node = await rx.createNode(config, pid)
const server = new ClusterServer({ node, service: `service-${pid}` })
server.addHandler(`to-${pid}`, async (number) => console.log(`event ${number}`), true)
server.listen(() => {})
const client = new ClusterClient({ node })
rx.listen(node, Numbers, `to-${pid}`).subscribe(({ msg }) => console.log(`topic ${msg}`))
// The entry follows the listener and the patterns.
const Here = rx.definePresence({ name: 'here', value: () => true })
node.peers
  .pipe(
    map(() => pid),
    rx.track(node, Here, 'here'),
  )
  .subscribe()
rx.presenceList(node, Here).subscribe(({ length }) => console.log(`present ${length}`))

let sent = 0
let timer
function send() {
  rx.publishOne(node, Numbers, `to-${3 - pid}`, sent)
  client.emit(`to-${3 - pid}`, sent++)
}
const COMMANDS = {
  start: () => (timer = setInterval(send, 50)),
  block() {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20_000)
    send()
  },
  stop() {
    clearInterval(timer)
    console.log(`sent ${sent}`)
  },
}
process.stdin.on('data', (command) => COMMANDS[command]())
