/** Config files, plans and marble files of 0.1.0 use some other words, and still open. */
import { expect, it } from 'vitest'
import { DEFAULT_LIMITS, createNode, memoryTransport } from '../../src/index.ts'
import { clusterCommand, parsePlan, runMarbleTests } from '../../src/testing.ts'
import { fixture } from './fixtures.ts'

it.each(['0.1.0', '0.2.0'])('createNode opens the config file of %s', async (release) => {
  const transport = memoryTransport({ microtask: queueMicrotask })
  await using node = await createNode(fixture(`${release}/config.json`), 1, { transport })
  expect(node.recording()?.limits).toMatchObject({ recordEvents: 99, peerTimeoutMs: 7000 })
})

it('the former name of a limit overrides the default under its current name', async () => {
  const config = { ...DEFAULT_LIMITS, peers: [{ pid: 1, endpoint: 'inproc://default' }], record: 99, peerGoneMs: 7000 }
  await using node = await createNode(config, 1, { transport: memoryTransport({ microtask: queueMicrotask }) })
  expect(node.recording()?.limits).toMatchObject({ recordEvents: 99, peerTimeoutMs: 7000 })
})

it('createNode refuses a config that sets a limit under both names', async () => {
  const config = { peers: [{ pid: 1, endpoint: 'inproc://both' }], record: 1, recordEvents: 2 }
  await expect(createNode(config, 1)).rejects.toThrow('record: unknown ')
})

it('parsePlan reads mend and tell', () => {
  expect(parsePlan('seed 1; peers 3; until 100; 5 mend 1>2; 9 tell 1 go')).toMatchObject({
    faults: [{ fault: { type: 'restore' } }],
    commands: [{ name: 'go' }],
  })
})

it('clusterCommand reads tell1, delete and peerGoneMs', () => {
  const text = '# removed\ncluster 2 show=dead peerGoneMs=900\ntell1 -d\noutbox1 --a\nd = delete 2\na = to 2: 1\n----\n'
  const [comparison] = runMarbleTests(text, 'a.txt', [clusterCommand()], { throwOnFailure: false })
  expect(comparison?.actual.join()).toContain('unknown-pid')
})
