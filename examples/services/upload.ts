/**
 * Uploads any async iterable, such as a file's read stream or an HTTP request. Streams flow from
 * provider to caller, so the uploader serves its bytes under a token, and the handler fetches them
 * at its own pace. If the handler throws, the transfer stops.
 *
 * The request's `timeoutMs` covers the whole transfer. A source can be read only once, so do not
 * make the request `idempotent`.
 */
import { randomUUID } from 'node:crypto'
import { type ClusterNode, defineRequest, defineStream } from 'rx-cluster'
import { handle, iterate, oneOf, request, serve } from 'rx-cluster'
import type { Subscription } from 'rxjs'
import { z } from 'zod'

const Upload = defineRequest({ name: 'upload', request: z.string(), reply: z.number() })
const Bytes = defineStream({
  name: 'upload-bytes',
  request: z.string(),
  value: z.instanceof(Uint8Array),
})

export type Chunks = AsyncIterable<Uint8Array<ArrayBuffer>>

/** Fetches each upload from its sender, and replies with its size. Store the chunks here. */
export function acceptUploads(node: ClusterNode): Subscription {
  return handle(
    node,
    Upload,
    async ({ pid, msg: token }, _, { signal }) => {
      let size = 0
      for await (const chunk of iterate(node, pid, Bytes, token, { signal })) size += chunk.length
      return size
    },
    { offer: true },
  ).subscribe()
}

/** Returns a function that uploads to any node that accepts uploads. Call this once per node. */
export function uploaderOf(node: ClusterNode): (source: Chunks) => Promise<number> {
  const sources = new Map<string, Chunks>()
  serve(node, Bytes, ({ msg: token }) => {
    const source = sources.get(token)
    if (source === undefined) throw new Error('the upload has ended')
    return source
  }).subscribe()

  return async (source) => {
    const token = randomUUID()
    sources.set(token, source)
    try {
      const { msg } = await request(node, oneOf(), Upload, token, { timeoutMs: 600_000 })
      return msg
    } finally {
      sources.delete(token)
    }
  }
}
