/** Connects to NATS as a config says, and names the cause where that fails. */
import { type PeerCertificate, checkServerIdentity } from 'node:tls'
import type * as Nats from '@nats-io/transport-node'
import { readKeyFile } from '../../keys/read-secrets.ts'
import { ClusterError } from '../../model/cluster-error.ts'
import { type NatsAccess, hostOfServer, usesTls } from '../../model/nats.ts'
import { runtime } from '../../ports/runtime.ts'
import { withoutBrackets } from '../net/address.ts'
import { toSystemError } from '../net/system-error.ts'
import { destroySocket, withoutLeakedSockets } from './client-socket.ts'

const FILE_BYTES_MAX = 2 ** 20
const CLOSE_MS = 500

/** By default the client gives up after 20 s, and notices a hanging server after 6 minutes. */
const TUNING = {
  name: 'rx-cluster',
  maxReconnectAttempts: -1,
  ignoreAuthErrorAbort: true,
  reconnectTimeWait: 250,
  reconnectJitter: 500,
  reconnectJitterTLS: 500,
  timeout: 5_000,
  pingInterval: 2_000,
  maxPingOut: 3,
  // A local server could announce remote ones without TLS.
  ignoreClusterUpdates: true,
} satisfies Nats.ConnectionOptions

/** Rejects with a ClusterError: `TRANSPORT_UNAVAILABLE`, `NOT_ADMITTED`, or `KEY_…` for a file. */
export async function openConnection(
  access: NatsAccess,
  warn: (message: string) => void,
): Promise<Nats.NatsConnection> {
  const client = await loadClient()
  let authenticate = await readCredential(client, access)
  const options: Nats.ConnectionOptions = {
    ...TUNING,
    servers: [...access.servers],
    authenticator: (nonce) => authenticate(nonce),
    ...(usesTls(access) ? { tls: await tlsOptionsOf(access) } : {}),
  }
  const connection = await withoutLeakedSockets(() => client.connect(options)).catch(
    (error: unknown) => {
      throw explain(toSystemError(error), access)
    },
  )
  void (async () => {
    let lastProblem = ''
    for await (const { type } of connection.status()) {
      if (type === 'staleConnection') destroySocket(connection)
      if (type !== 'reconnecting') continue
      // The credential may have been rotated.
      authenticate = await readCredential(client, access).catch(({ message }: Error) => {
        if (message !== lastProblem) warn((lastProblem = message))
        return authenticate
      })
    }
  })()
  return connection
}

/** Does not wait for the server: each node has flushed when it closed. */
export async function closeConnection(connection: Nats.NatsConnection): Promise<void> {
  const timer = runtime.setTimeout(() => destroySocket(connection), CLOSE_MS)
  await connection.close()
  runtime.clearTimeout(timer)
}

async function loadClient(): Promise<typeof Nats> {
  try {
    // Bundlers must not require the package of programs that do not use NATS.
    return await import(/* webpackIgnore: true */ '@nats-io/transport-node')
  } catch (cause) {
    const advice = 'npm install @nats-io/transport-node (version 3.3 on Node.js 20)'
    throw new ClusterError(
      'TRANSPORT_UNAVAILABLE',
      `nats:// endpoints need the NATS client: ${advice}`,
      { cause },
    )
  }
}

async function readCredential(
  client: typeof Nats,
  access: NatsAccess,
): Promise<Nats.Authenticator> {
  const { user, password, passwordFile, credsFile } = access
  if (credsFile === undefined) {
    if (user === undefined) return () => undefined
    return client.usernamePasswordAuthenticator(
      user,
      password ?? (passwordFile && (await readFile(passwordFile))),
    )
  }
  const text = await readFile(credsFile)
  try {
    const authenticate = /^SU\w+$/.test(text)
      ? client.nkeyAuthenticator(Buffer.from(text))
      : client.credsAuthenticator(Buffer.from(`${text.replaceAll('\r', '')}\n`))
    authenticate('nonce')
    return authenticate
  } catch {
    // The client's error may quote the secret.
    throw new ClusterError(
      'KEY_INVALID',
      `the file ${credsFile} holds neither NATS credentials nor a user's NKey seed`,
    )
  }
}

/** The client reads the files again for each connection. */
async function tlsOptionsOf({
  servers,
  caFile,
  certFile,
  keyFile,
}: NatsAccess): Promise<Nats.TlsOptions> {
  const files = Object.entries({ caFile, certFile, keyFile }).filter(
    ([, path]) => path !== undefined,
  )
  for (const [field, path = ''] of files) await readFile(path, field !== 'keyFile')
  // The client would verify a server that is given by its IP address as "localhost".
  const verify = (_: string, certificate: PeerCertificate): Error | undefined => {
    const errors = servers.map((one) =>
      checkServerIdentity(withoutBrackets(hostOfServer(one) ?? ''), certificate),
    )
    return errors.includes(undefined) ? undefined : errors[0]
  }
  return Object.fromEntries([...files, ['checkServerIdentity', verify]]) as Nats.TlsOptions
}

function readFile(path: string, isPublic = false): Promise<string> {
  return readKeyFile(path, 'KEY_INVALID', { bytesMax: FILE_BYTES_MAX, isPublic })
}

function explain(cause: Error, { servers, user, credsFile }: NatsAccess): ClusterError {
  const at = `NATS at ${servers.join(', ')}`
  if (/authoriz|authentication (expired|revoked)/i.test(cause.message)) {
    const who = credsFile ?? (user === undefined ? 'a client without a user' : `the user ${user}`)
    const advice =
      credsFile === undefined
        ? 'check nats.user and its password, or nats.credsFile'
        : 'check that the server knows its key or account, and that it is neither expired nor revoked'
    return new ClusterError('NOT_ADMITTED', `${at} refused ${who} (${cause.message}): ${advice}`, {
      cause,
    })
  }
  const advice = /tls|ssl|cert/i.test(cause.message)
    ? "check the server's TLS settings, and nats.caFile, certFile and keyFile"
    : 'check nats.servers, and that a server is running'
  return new ClusterError(
    'TRANSPORT_UNAVAILABLE',
    `cannot connect to ${at} (${cause.message.trim()}): ${advice}`,
    { cause },
  )
}
