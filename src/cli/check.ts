/** `rx-cluster check`: prints what a config means, or every error in it. */
import { Command } from 'commander'
import { ClusterError } from '../common/model/cluster-error.ts'
import type { Config } from '../node/config/config.ts'
import { EXIT, EXIT_HELP } from './exit-codes.ts'
import { type KeysOf, memberKeys } from './check/member-keys.ts'
import { LIMIT_KEYS } from '../node/config/config-codecs.ts'
import { describeConfig } from './check/describe-config.ts'
import { exitCodeOf } from './errors.ts'
import { endpointWarnings, exposedNodes, namedNodes } from './check/named-nodes.ts'
import { fingerprint } from '../common/keys/key-text.ts'
import { hideSecrets } from '../common/base/secret-text.ts'
import { paintLines } from './colors.ts'
import { readConfig } from '../node/config/read-config.ts'
import { readSecrets } from '../common/keys/read-secrets.ts'
import { ignoredVariables, needsVariable } from '../node/key-variables.ts'
import { escapeLines, jsonLine } from '../common/base/escape-text.ts'
import { natsLines, natsServers } from './check/nats-servers.ts'
import { certificateLines, memberCertificates } from './check/member-certificates.ts'

const HELP = `
Example:
  rx-cluster check cluster.json

With --json, stdout is one JSON object with the fields config, cluster, nodes (pid, endpoint, bind,
fingerprints), exposed (the pids that other machines can reach without keys), insecure, hardened (if
set), certificates (with TLS), nats (with NATS), limits and warnings. If the config is invalid, the
fields are config and error (code, message, issues).
${EXIT_HELP}`

interface CheckOptions {
  readonly key?: string
  readonly secret?: string
  readonly json?: boolean
}

/** Creates the command `check`. */
export function checkCommand(): Command {
  return new Command('check')
    .description('validate a config, and print its members and limits')
    .argument('<config>', 'path to the JSON config file')
    .addHelpText('after', HELP)
    .option(
      '--key <file>',
      'secret key file to check against the config (default: $RX_CLUSTER_KEY_FILE)',
    )
    .option('--secret <file>', 'cluster secret file (default: $RX_CLUSTER_SECRET_FILE)')
    .option('--json', 'print the result as one JSON object')
    .action(async (path: string, options: CheckOptions) => {
      try {
        await check(path, options)
      } catch (error) {
        if (options.json !== true || !(error instanceof ClusterError)) throw error
        const { code, message, issues } = error
        // Hide a secret that was passed as the path by mistake.
        const config = hideSecrets(path)
        console.log(jsonLine({ config, error: { code, message, issues } }))
        process.exitCode = exitCodeOf(error)
      }
    })
}

async function check(path: string, { key, secret, json }: CheckOptions): Promise<void> {
  const config = await readConfig(path)
  const nodes = namedNodes(config)
  const unneeded = nodes.filter(({ pid }) => !needsVariable(config, pid === 'any' ? 0 : pid, {}))
  const sources = { secretKeyFile: key, clusterSecretFile: secret }
  const takesText = (key ?? secret) === undefined && unneeded.length < nodes.length
  const secrets = await readSecrets(sources, process.env, takesText)
  const keys = memberKeys(config, secrets)
  const warnings = nodes.flatMap(endpointWarnings)
  // Warn if a node runs without keys although an environment variable sets a secret or certificate.
  // If only some nodes need `RX_CLUSTER_SECRET`, the others still run without keys.
  const [plain] = keys === undefined || takesText ? unneeded : []
  const ignored = plain && ignoredVariables(plain.pid, plain.bind)
  if (ignored) warnings.push(ignored)
  const hasSecret = secrets.clusterSecret !== undefined
  const certificates = await memberCertificates(config, hasSecret, (one) => warnings.push(one))
  const nats = natsServers(config)
  const lines = [
    ...describeConfig(path, config, keys),
    ...(certificates ? certificateLines(config, certificates) : []),
    ...(nats ? natsLines(nats) : []),
    ...warnings.flatMap((warning) => ['', `Warning: ${warning}.`]),
  ]
  if (json === true)
    console.log(jsonLine({ ...resultOf(path, config, keys), certificates, nats, warnings }))
  else console.log(paintLines(lines.map(escapeLines).join('\n')))
  const isExposed = keys === undefined && exposedNodes(config).length > 0
  if (isExposed && !config.insecure) process.exitCode = EXIT.address
}

/** Returns the `--json` output for a valid config. */
function resultOf(path: string, config: Config, keysOf?: KeysOf): object {
  const { cluster, insecure, hardened } = config
  const nodes = namedNodes(config).map(({ pid, endpoint, bind }) => {
    const fingerprints = keysOf?.(pid).map(fingerprint) ?? []
    return { pid, endpoint, bind, fingerprints }
  })
  const exposed = keysOf === undefined ? exposedNodes(config).map(({ pid }) => pid) : []
  const limits = Object.fromEntries(LIMIT_KEYS.map((name) => [name, config[name]]))
  return { config: path, cluster, nodes, exposed, insecure, hardened, limits }
}
