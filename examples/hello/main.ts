/** Hello: three processes send each other a message. */
import { fork } from 'node:child_process'
import { broadcast, createNode } from 'rx-cluster'
import { lastValueFrom, of, take, tap } from 'rxjs'
import { localConfig } from '../local-config.ts'

/** The first process has no node. It starts this file once per node, with the same config. */
async function startProcesses(): Promise<void> {
  const config = await localConfig('hello', 3)
  for (const { pid } of config.peers) {
    fork(new URL(import.meta.url), [`${pid}`, JSON.stringify(config)])
  }
}

async function runNode(pid: number, configJson: string): Promise<void> {
  const node = await createNode(JSON.parse(configJson), pid)

  // Subscribe to the inbox first, and send as soon as the links to both peers are up.
  const messages = node.inbox.pipe(
    take(2),
    tap((envelope) => console.log(`node ${pid} received from ${envelope.pid}: ${envelope.msg}`)),
  )
  const received = lastValueFrom(messages)
  await node.ready({ timeoutMs: 10_000 })
  of(`hello from process ${process.pid}`).pipe(broadcast()).subscribe(node.outbox)
  await received

  // The node closes once its outbox is delivered.
  await node.close()
}

const [pid, configJson = ''] = process.argv.slice(2)
if (pid === undefined) await startProcesses()
else await runNode(Number(pid), configJson)
