/** A key that the operator has removed does not come back through the log. */
import { firstValueFrom as first } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { freePorts } from '../../../../tools/harness/ports.js'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { formatKey } from '../../../../src/common/keys/key-text.ts'
import { generateKeyPair } from '../../../../src/common/keys/x25519.ts'
import { createNode } from '../../../../src/index.ts'
import { fileStorage, openStore } from '../../../../src/raft.ts'

const POLL = { timeout: 30_000 }

it.each(['another', 'the removed'])('a pid joins again with %s key', async (which) => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const ports = await freePorts(2)
  const pairs = [generateKeyPair(), generateKeyPair(), generateKeyPair()]
  const entry = (pid: number, key: number) => ({
    pid,
    endpoint: `tcp://127.0.0.1:${ports[pid - 1]}`,
    publicKey: formatKey(pairs[key]!.publicKey),
  })
  async function start(pid: number, key: number, second: number) {
    const peers = [entry(1, 0), entry(2, second)]
    const node = await createNode({ peers }, pid, { secretKey: formatKey(pairs[key]!.secretKey) })
    onTestFinished(() => node.close())
    const members = pid === 1 ? [1] : [1, 2]
    const store = openStore(node, { group: 'g', members, storage: fileStorage(tempFolder()) })
    store.replica.peers.subscribe(node.peers)
    return { node, store }
  }
  const { node, store } = await start(1, 0, 1)
  await first(store.put('key', 1))
  node.removePeer(2)
  const key = which === 'another' ? 2 : 1
  await start(2, key, key)
  const added = first(store.replica.change({ add: [entry(2, key)] }))
  if (which === 'the removed') {
    const advice = /member 2 again, with a key that was removed .* addPeer or a source/
    await expect.poll(() => warn.mock.calls.join('\n'), POLL).toMatch(advice)
    expect(node.peers.value.has(2)).toBe(false)
    node.addPeer(entry(2, key))
  }
  expect(await added).toEqual({ voters: [1, 2] })
})
