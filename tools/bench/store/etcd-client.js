/**
 * A lean client of etcd: its gRPC calls over HTTP/2, with the few fields that the benchmark needs.
 * The clients for Node put more work on the load process than the calls themselves.
 */
import { connect } from 'node:http2'

const PUT = '/etcdserverpb.KV/Put'
const TXN = '/etcdserverpb.KV/Txn'
const RANGE = '/etcdserverpb.KV/Range'
const GRANT = '/etcdserverpb.Lease/LeaseGrant'
const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive'
const STATUS = '/etcdserverpb.Maintenance/Status'
/** The target of a comparison that is the revision of a key's last change. */
const MOD_REVISION = 2

/** @param urls of the members; every call goes to the leader, by one of `connections` connections */
export async function openEtcd(urls, tls, connections = 4) {
  const leader = await leaderOf(urls, tls)
  const sessions = Array.from({ length: connections }, () => connect(leader, tls))
  let turn = 0
  const call = (path, message) => unary(sessions[turn++ % connections], path, message)
  return {
    put: (key, value) => call(PUT, Buffer.concat([field(1, key), field(2, value)])),
    putAll: (keys, value) => {
      const puts = keys.map((key) => Buffer.concat([field(1, key), field(2, value)]))
      return call(TXN, Buffer.concat(puts.map((put) => field(2, field(2, put)))))
    },
    get: (key) => call(RANGE, field(1, key)),
    /** @type {(key: string) => Promise<{ value: string, revision: string } | undefined>} */
    entry: async (key) => {
      const { 2: found } = decode(await call(RANGE, field(1, key)))
      if (found === undefined) return undefined
      const { 3: revision, 5: value } = decode(found)
      return { value: `${value}`, revision }
    },
    /**
     * Writes if every key has its revision, which is 0 for a missing key.
     *
     * @param {{ key: string, revision: string | 0, value: string, lease?: string }[]} writes
     * @returns {Promise<boolean>} whether it has written
     */
    swapAll: async (writes) => {
      const parts = writes.flatMap(({ key, revision, value, lease = 0 }) => {
        const compare = [integer(2, MOD_REVISION), field(3, key), integer(6, revision)]
        const put = [field(1, key), field(2, value), integer(3, lease)]
        return [field(1, Buffer.concat(compare)), field(2, field(2, Buffer.concat(put)))]
      })
      const { 2: succeeded } = decode(await call(TXN, Buffer.concat(parts)))
      return succeeded === '1'
    },
    /** @type {(ttlMs: number) => Promise<string>} */
    grant: async (ttlMs) => {
      const { 2: lease } = decode(await call(GRANT, integer(1, ttlMs / 1_000)))
      return lease
    },
    /** @type {(lease: string) => Promise<boolean>} whether the lease still exists */
    renew: async (lease) => {
      const { 3: ttl } = decode(await call(KEEP_ALIVE, integer(1, lease)))
      return ttl !== undefined
    },
    close: () => sessions.forEach((session) => session.destroy()),
  }
}

/** @returns the URL of the member that leads */
export async function leaderOf(urls, tls) {
  for (;;) {
    for (const url of urls) {
      const session = connect(url, tls)
      session.on('error', () => undefined)
      const status = await unary(session, STATUS, Buffer.alloc(0)).catch(() => undefined)
      session.destroy()
      if (status === undefined) continue
      const { 1: header, 4: leader } = decode(status)
      if (leader !== undefined && leader === decode(header)[2]) return url
    }
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
}

/** @returns the message of the reply */
function unary(session, path, message) {
  return new Promise((resolve, reject) => {
    const stream = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    const chunks = []
    let status
    const failed = (error) => reject(error ?? new Error(`etcd: gRPC status ${status}`))
    stream.on('response', (headers) => void (status = headers['grpc-status'] ?? status))
    stream.on('trailers', (headers) => void (status = headers['grpc-status'] ?? status))
    stream.on('data', (chunk) => chunks.push(chunk))
    stream.on('error', failed)
    stream.on('close', () => {
      if (`${status}` === '0') resolve(Buffer.concat(chunks).subarray(5))
      else failed()
    })
    const frame = Buffer.allocUnsafe(5 + message.length)
    frame[0] = 0
    frame.writeUInt32BE(message.length, 1)
    message.copy(frame, 5)
    stream.end(frame)
  })
}

/** @returns a length-delimited field of a protocol buffer */
function field(number, bytes) {
  const content = Buffer.from(bytes)
  const head = [(number << 3) | 2]
  let { length } = content
  for (; length > 127; length >>>= 7) head.push((length & 127) | 128)
  return Buffer.concat([Buffer.from([...head, length]), content])
}

/** @type {(number: number, value: number | string) => Buffer} an integer field of a protocol buffer */
function integer(number, value) {
  const head = [number << 3]
  let rest = BigInt(value)
  for (; rest > 127n; rest >>= 7n) head.push(Number(rest & 127n) | 128)
  return Buffer.from([...head, Number(rest)])
}

/** @returns the fields of a protocol buffer by their numbers: bytes, or integers as texts */
function decode(bytes) {
  const fields = {}
  let at = 0
  const varint = () => {
    let value = 0n
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes[at++]
      value |= BigInt(byte & 127) << shift
      if (byte < 128) return value
    }
  }
  while (at < bytes.length) {
    const tag = Number(varint())
    if ((tag & 7) === 2) {
      const length = Number(varint())
      fields[tag >> 3] = bytes.subarray(at, (at += length))
    } else fields[tag >> 3] = `${varint()}`
  }
  return fields
}
