/** Connects to NATS with a node's settings, and explains why if that fails. */
import { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { type PeerCertificate, checkServerIdentity } from 'node:tls'
import type * as Nats from '@nats-io/transport-node'
import { timeProblem } from '../../../common/keys/chain-problems.ts'
import { readKeyFile } from '../../../common/keys/read-secrets.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { type NatsAccess, hostOfServer, usesTls } from '../../../common/model/nats.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { withoutBrackets } from '../net/address.ts'
import { toSystemError } from '../../../common/base/system-error.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { type Protocol, destroySocket } from './client-socket.ts'
import { isOldPackage, withoutLeakedSockets } from './old-client.ts'
import { revealingProtocol, serverReason } from './server-reason.ts'

const FILE_BYTES_MAX = 2 ** 20
const CLOSE_MS = 500

/**
 * Options for the NATS client. By default it would stop reconnecting after 20 s, and take 6 minutes
 * to notice a hanging server.
 */
const TUNING = {
  name: 'rx-cluster',
  maxReconnectAttempts: -1,
  ignoreAuthErrorAbort: true,
  reconnectTimeWait: 250,
  reconnectJitter: 500,
  reconnectJitterTLS: 500,
  timeout: 5_000,
  pingInterval: 1_000,
  maxPingOut: 9,
  // Use only the configured servers, because a local server could announce remote ones that lack
  // TLS.
  ignoreClusterUpdates: true,
} satisfies Nats.ConnectionOptions

/**
 * Opens a NATS connection. Rejects with a `ClusterError`: `TRANSPORT_UNAVAILABLE`, `NOT_ADMITTED`,
 * or `KEY_…` for an unusable file.
 */
export async function openConnection(
  access: NatsAccess,
  warn: (message: string) => void,
): Promise<Nats.NatsConnection> {
  const client = await loadClient()
  const isOld = isOldPackage(client)
  let authenticate = await readCredential(client, access)
  const options: Nats.ConnectionOptions = {
    ...TUNING,
    servers: [...access.servers],
    authenticator: (nonce) => authenticate(nonce),
    ...(usesTls(access) ? { tls: await tlsOptionsOf(access, isOld) } : {}),
  }
  let protocol: Protocol = {}
  const keep = (created: Protocol): void => void (protocol = created)
  const connect = (): Promise<Nats.NatsConnection> =>
    revealingProtocol(client, () => client.connect(options), keep)
  let hasHungUp = false
  const onFailed = (sockets: readonly Socket[]): void => {
    hasHungUp = sockets.at(-1)?.destroyed === true && options.tls !== undefined
  }
  const connection = await (isOld ? withoutLeakedSockets(connect, onFailed) : connect()).catch(
    async (error: unknown) => {
      throw await explain(toSystemError(error), access, protocol, hasHungUp)
    },
  )
  void (async () => {
    let lastProblem = ''
    for await (const { type } of connection.status()) {
      if (type !== 'reconnecting') continue
      // Read the credential again before each reconnection, because it may have been rotated.
      authenticate = await readCredential(client, access).catch(({ message }: Error) => {
        if (message !== lastProblem) warn((lastProblem = message))
        return authenticate
      })
    }
  })()
  return connection
}

/**
 * Closes the connection, and gives up on the server after `CLOSE_MS`. Each node has already flushed
 * its messages when it closed.
 */
export async function closeConnection(connection: Nats.NatsConnection): Promise<void> {
  const timer = runtime.setTimeout(() => destroySocket(connection), CLOSE_MS)
  await connection.close()
  runtime.clearTimeout(timer)
}

async function loadClient(): Promise<typeof Nats> {
  try {
    // Hide the import from bundlers, so that programs which do not use NATS do not need the
    // package.
    return await import(/* webpackIgnore: true */ '@nats-io/transport-node')
  } catch (cause) {
    const [reason = ''] = messageOf(cause).split('\n')
    const advice = reason.startsWith('Dynamic require')
      ? 'mark @nats-io/transport-node as external, or define require in the ESM bundle'
      : 'if it is missing, run npm install @nats-io/transport-node (on Node.js 20, version 3.3)'
    const message = `the NATS client cannot be loaded (${reason}): ${advice}`
    throw new ClusterError('TRANSPORT_UNAVAILABLE', message, { cause })
  }
}

async function readCredential(
  client: typeof Nats,
  access: NatsAccess,
): Promise<Nats.Authenticator> {
  const { user, password, passwordFile, credsFile, tokenFile } = access
  const token = access.token ?? (tokenFile && (await readFile(tokenFile)))
  if (token !== undefined) return client.tokenAuthenticator(token)
  if (credsFile === undefined) {
    if (user === undefined) return () => undefined
    return client.usernamePasswordAuthenticator(
      user,
      password ?? (passwordFile && (await readFile(passwordFile))),
    )
  }
  const text = await readFile(credsFile)
  try {
    // Find the seed on its own line, because `nk -gen user -pubout` adds the public key on a second
    // line.
    const seed = text.includes('USER JWT') ? undefined : /^SU[A-Z2-7]+(?=\s*$)/m.exec(text)?.[0]
    const authenticate = seed
      ? client.nkeyAuthenticator(Buffer.from(seed))
      : client.credsAuthenticator(Buffer.from(`${text.replaceAll('\r', '')}\n`))
    authenticate('nonce')
    return authenticate
  } catch {
    // Drop the client's error, because it may quote the secret.
    throw new ClusterError(
      'KEY_INVALID',
      `the file ${credsFile} holds neither NATS credentials nor a user's NKey seed`,
    )
  }
}

/**
 * Checks the TLS files, and returns the client's TLS options. It passes paths, so that the client
 * rereads the files for each connection.
 */
async function tlsOptionsOf(access: NatsAccess, isOld: boolean): Promise<Nats.TlsOptions> {
  const { servers, caFile, certFile, keyFile } = access
  const files = Object.entries({ caFile, certFile, keyFile }).filter(
    ([, path]) => path !== undefined,
  )
  for (const [field, path = ''] of files) await readFile(path, field !== 'keyFile')
  const hosts = [...new Set(servers.map((one) => withoutBrackets(hostOfServer(one) ?? '')))]
  // Accept a certificate for any configured host, because an old client would verify an IP address
  // as "localhost".
  const verify = (_: string, certificate: PeerCertificate): Error | undefined => {
    const errors = hosts.map((host) => checkServerIdentity(host, certificate))
    return errors.includes(undefined) ? undefined : errors[0]
  }
  const options: Record<string, unknown> = { checkServerIdentity: verify }
  // Remove the trailing dot from the SNI name. An old client would send it, and the server refuses
  // such a name.
  if (isOld && hosts.some((host) => host.endsWith('.'))) {
    options['servername'] = hosts.length === 1 ? hosts[0]?.slice(0, -1) : ''
  }
  return { ...Object.fromEntries(files), ...options }
}

function readFile(path: string, isPublic = false): Promise<string> {
  return readKeyFile(path, 'KEY_INVALID', { bytesMax: FILE_BYTES_MAX, isPublic })
}

/**
 * Converts a connection failure to a `ClusterError` with advice.
 * @param hasHungUp whether the server closed a socket on which an old client was still waiting
 */
async function explain(
  cause: Error,
  access: NatsAccess,
  protocol: Protocol,
  hasHungUp: boolean,
): Promise<ClusterError> {
  const at = `NATS at ${access.servers.join(', ')}`
  if (/authoriz|authentication (expired|revoked)/i.test(cause.message)) {
    const [who, advice] = describeCredential(access)
    const message = `${at} refused ${who} (${cause.message}): ${[advice, ...likelyMistakes(access)].join('. ')}`
    return new ClusterError('NOT_ADMITTED', message, { cause })
  }
  const reason = serverReason(protocol, cause)
  if (reason !== undefined) {
    const message = `cannot connect to ${at}: a server closed the connection (${reason}): check its limits and its log`
    return new ClusterError('TRANSPORT_UNAVAILABLE', message, { cause })
  }
  const isUnreported = hasHungUp && /timeout/i.test(cause.message)
  const found = isUnreported ? 'the server ended the TLS handshake' : cause.message.trim()
  let advice = 'check nats.servers, and that a server is running'
  // Treat a reset like a certificate alert, because the server's reset can arrive before its alert.
  const isCut = usesTls(access) && /EPIPE|ECONNRESET|connection closed/.test(found)
  if (isUnreported || isCut || /alert.*(certificate|unknown ca)/i.test(found)) {
    advice = `${await describeClientCertificate(access)}. A full server can hang up too: see its log`
  } else if (/tls|ssl|cert/i.test(found)) {
    advice = "check the server's TLS settings, and nats.caFile, certFile and keyFile"
  } else if (/timeout/i.test(found)) {
    advice +=
      ' and below its connection limit. If it expects TLS first, set its handshake_first to "auto", ' +
      'or use natsTransport with the client option tls: { handshakeFirst: true }'
  }
  const message = `cannot connect to ${at} (${found}): ${advice}`
  return new ClusterError('TRANSPORT_UNAVAILABLE', message, { cause })
}

function describeCredential(access: NatsAccess): readonly [who: string, advice: string] {
  const { user, credsFile, token, tokenFile } = access
  if ((token ?? tokenFile) !== undefined) {
    return ['the token', 'check nats.tokenFile or RX_CLUSTER_NATS_TOKEN']
  }
  if (credsFile !== undefined) {
    const advice =
      'check that the server knows this key or account, and that the credentials have not ' +
      'expired or been revoked'
    return [`the credentials in ${credsFile}`, advice]
  }
  const who = user === undefined ? 'a client without a user name' : `the user "${user}"`
  const settings = 'nats.user (with its password), nats.credsFile or nats.tokenFile'
  return [who, `check ${settings}, whichever the server requires`]
}

/** Returns a sentence for each setting that may explain a refused login. None quotes a secret. */
function likelyMistakes(access: NatsAccess): readonly string[] {
  const { user, password, passwordFile, token, userPlaceholder } = access
  const mistakes: string[] = []
  for (const [name, secret = ''] of Object.entries({ PASSWORD: password, TOKEN: token })) {
    if (/[\r\n]$/.test(secret))
      mistakes.push(`RX_CLUSTER_NATS_${name} ends with a newline: remove it`)
  }
  if (user !== undefined && (password ?? passwordFile) === undefined)
    mistakes.push('The password is empty: set nats.passwordFile or RX_CLUSTER_NATS_PASSWORD')
  if (userPlaceholder !== undefined) {
    mistakes.push(
      `RX_CLUSTER_NATS_USER contains ${userPlaceholder}, which needs a fixed pid: ` +
        'let instances without one share a user',
    )
  }
  return mistakes
}

async function describeClientCertificate({ certFile }: NatsAccess): Promise<string> {
  if (certFile === undefined) {
    return 'if the server requires a client certificate, set nats.certFile and nats.keyFile'
  }
  const problem = await readFile(certFile, true)
    .then((text) => timeProblem(new X509Certificate(text), Date.now()))
    .catch(() => 'cannot be read')
  if (problem !== undefined) return `the client certificate in ${certFile} ${problem}`
  return `check that the server trusts the CA of the client certificate in ${certFile}`
}
