/** The recipe for uploads of docs/services/requests.md. */
import { expect, it, onTestFinished } from 'vitest'
import { acceptUploads, uploaderOf } from '../../examples/services/upload.ts'
import { createNode } from '../../src/index.ts'

async function* zeros() {
  for (let count = 0; count < 500; count++) yield new Uint8Array(64_000)
}

it('uploads more than a message can hold', async () => {
  const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://upload-${pid}` }))
  const [web, archive] = await Promise.all([createNode({ peers }, 1), createNode({ peers }, 2)])
  onTestFinished(async () => void (await Promise.all([web.close(), archive.close()])))
  acceptUploads(archive)

  expect(await uploaderOf(web)(zeros())).toBe(32_000_000)
})
