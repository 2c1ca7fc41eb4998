/** The benchmark of many nodes, at a small size. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { absolute } from '../../../docs/documents.ts'
import { withNats } from './servers.ts'

withNats('bench -- scale --nats', () => {
  it('opens more sessions than may dial at once, on one connection per process', async () => {
    const args = 'scale --nats --nodes 120 --processes 2 --idle-ms 200 --json'.split(' ')
    const { stdout } = await promisify(execFile)(process.execPath, [
      absolute('tools/bench/run.js'),
      ...args,
    ])
    expect(JSON.parse(stdout)).toMatchObject({
      delivered: 1_200,
      lost: 0,
      duplicated: 0,
      connections: 2,
    })
  })
})
