/** A watched instance, with dead letters, messages and a failing handler. It sends its pid once it has joined. */
import { interval } from 'rxjs'
import { defineRequest, handle, joinCluster, request } from '../../dist/index.js'
import { serveDashboard } from '../../dist/dashboard.js'

process.once('disconnect', () => process.exit())
const node = await joinCluster({ cluster: 'watched', host: '127.0.0.1', port: Number(process.argv[2]) })
process.once('SIGTERM', () => node.close().then(() => process.exit()))
serveDashboard(node).subscribe()
for (const source of [node.inbox, node.deadLetters, node.events]) source.subscribe()

const Fail = defineRequest({ name: 'fail', request: Number.isInteger, reply: Number.isInteger })
handle(node, Fail, () => Promise.reject(new Error('broken')), { offer: true }).subscribe()
interval(500).subscribe((count) => {
  if (node.isClosing) return
  node.outbox.next({ pid: -1, msg: count })
  node.outbox.next({ pid: 99, msg: count })
  request(node, node.pid, Fail, count).subscribe({ error() {} })
})
process.send(node.pid)
