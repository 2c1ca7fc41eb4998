/** Describes a config as text. */
import type { Config } from '../../node/config/config.ts'
import { LIMIT_KEYS } from '../../node/config/config-codecs.ts'
import type { KeysOf } from './member-keys.ts'
import {
  DEFAULT_LIMITS,
  IDLE_MS,
  type Limits,
  UNLIMITED_PER_SECOND,
} from '../../common/model/limits.ts'
import { type NamedNode, exposedNodes, namedNodes } from './named-nodes.ts'
import { fingerprint } from '../../common/keys/key-text.ts'
import { regularPids } from '../../common/model/peer.ts'
import { formatCount, formatInteger } from '../numbers.ts'
import { hardeningOf } from '../../common/model/hardening.ts'

/** Describes a config in lines of text: its members, its limits, and who can connect to it. */
export function describeConfig(path: string, config: Config, keysOf?: KeysOf): string[] {
  const nodes = namedNodes(config)
  const exposed = keysOf === undefined ? exposedNodes(config) : []
  return [
    `${path} is valid: cluster "${config.cluster}", ${describeForm(config)}`,
    '',
    ...nodeLines(nodes),
    '',
    ...(keysOf === undefined ? [] : keyLines(nodes, keysOf)),
    ...limitLines(config),
    ...hardeningLines(config, keysOf),
    ...(exposed.length === 0 ? [] : ['', ...exposureWarning(exposed, config.insecure)]),
  ]
}

function describeForm({ members, self, addressing }: Config): string {
  if (self !== undefined) return 'one node, which discovers its peers'
  const regular = regularPids(members).length
  const clients = formatCount(members.size - regular, 'occasional client')
  const count = `${formatCount(regular, 'member')}${regular < members.size ? ` and ${clients}` : ''}`
  return `${count}, ${addressing === undefined ? 'a list of peers' : 'computed addresses'}`
}

function nodeLines(nodes: readonly NamedNode[]): string[] {
  const rows = [{ pid: 'pid', endpoint: 'endpoint', bind: 'binds to' }, ...nodes]
  const pidWidth = Math.max(...rows.map(({ pid }) => String(pid).length))
  const endpointWidth = Math.max(...rows.map(({ endpoint }) => endpoint.length))
  return rows.map(({ pid, endpoint, bind }) =>
    [String(pid).padStart(pidWidth), endpoint.padEnd(endpointWidth), bind].join('  '),
  )
}

/** Returns a table of pids and public key fingerprints, or no lines if there are no keys. */
function keyLines(nodes: readonly NamedNode[], keysOf: KeysOf): string[] {
  const width = Math.max(...nodes.map(({ pid }) => String(pid).length), 'pid'.length)
  const lines = nodes.flatMap(({ pid }) =>
    keysOf(pid).map((key) => `${String(pid).padStart(width)}  ${fingerprint(key)}`),
  )
  if (lines.length === 0) return []
  return [`${'pid'.padStart(width)}  fingerprint of its public key`, ...lines, '']
}

function limitLines(config: Config): string[] {
  const keys = LIMIT_KEYS.filter((key) => config[key] !== undefined)
  const keyWidth = Math.max(...keys.map((key) => key.length))
  const values = keys.map((key) => limitText(key, config[key]))
  const valueWidth = Math.max(...values.map((value) => value.length))
  const lazy =
    'Sessions open on first use, and close after being idle for ' +
    `${limitText('idleMs', config.idleMs ?? IDLE_MS)}.`
  const lines = keys.map((key, index) => {
    const value = (values[index] ?? '').padStart(valueWidth)
    const usual = DEFAULT_LIMITS[key] ?? config[key]
    const note = config[key] === usual ? '' : `(default ${limitText(key, usual)})`
    return `${key.padEnd(keyWidth)}  ${value}  ${note}`.trimEnd()
  })
  return config.connect === 'lazy' ? [...lines, '', lazy] : lines
}

function hardeningLines(config: Config, keys: KeysOf | undefined): string[] {
  const { hardened, members } = config
  const nodes = namedNodes(config)
  const all = nodes.flatMap(({ bind }) => hardeningOf({ hardened, bind, members, keys }) ?? [])
  const max = all[0]?.maxConnectionsPerAddress
  if (max === undefined) return []
  const which =
    all.length === nodes.length ? 'Each node' : 'Each node that other machines can reach'
  return ['', `${which} is hardened: it accepts up to ${max} connections per address.`]
}

/** Formats a limit with its unit: `64 MiB`, `5,000 ms`. */
function limitText(key: keyof Limits, value: Limits[keyof Limits]): string {
  if (typeof value !== 'number') return String(value)
  if (value === UNLIMITED_PER_SECOND && key.endsWith('PerSecond')) return 'no limit'
  if (key.endsWith('Ms')) return value === Infinity ? 'Infinity' : `${formatInteger(value)} ms`
  return key.endsWith('Bytes') ? formatBytes(value) : formatInteger(value)
}

/** Formats a size in MiB or KiB if it divides evenly, and otherwise in bytes. */
function formatBytes(bytes: number): string {
  for (const [unit, size] of [
    ['MiB', 2 ** 20],
    ['KiB', 2 ** 10],
  ] as const) {
    if (bytes >= size && bytes % size === 0) return `${formatInteger(bytes / size)} ${unit}`
  }
  return `${formatInteger(bytes)} bytes`
}

function exposureWarning(nodes: readonly NamedNode[], insecure: boolean): readonly string[] {
  const pids = nodes.map(({ pid }) => pid)
  const listed = `${pids.length === 1 ? 'node' : 'nodes'} ${pids.join(', ')}`
  const reached = pids[0] === 'any' ? 'the node' : listed
  return [
    `Warning: other machines can reach ${reached} without authentication.`,
    insecure
      ? 'This is allowed because "insecure" is true.'
      : 'Startup will fail with exit code 4, because "insecure" is not true.',
  ]
}
