/** `openNode`: opens a node synchronously, over any transport. */
import { isUrl } from '../common/base/built-ins.ts'
import type { Config } from './config/config.ts'
import type { ConfigInput } from './config/config-input.ts'
import { decodeConfig, invalidConfig } from './config/decode-config.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { Pid } from '../common/model/pid.ts'
import type { OpenNodeOptions } from './node-options.ts'
import { checkAdmit, checkNodeOptions } from './check-node-options.ts'
import { nodeConfig } from './config/node-config.ts'
import { openConfigured } from './open-configured.ts'
import { systemEnvironment } from '../common/runtime/system.ts'
import { checkTransport } from './check-transport.ts'

/**
 * Opens node `pid` of a cluster synchronously, over any transport. The node starts binding and
 * connecting in the background, and `bound()` emits when it is listening.
 *
 * @param config the contents of a config file, or a `Config`
 * @param pid the pid of this node in the config
 * @throws ClusterError `INVALID_ARGUMENT`, `CONFIG_INVALID`, `PID_NOT_IN_CONFIG`, `INSECURE_BIND`,
 *   `INSECURE_CONNECT`, `INSECURE_ADMIT`, `KEY_…`, `KEYS_…` and `CLUSTER_SECRET_INVALID` in the
 *   same cases as `createNode`, or `DESCRIPTORS_EXHAUSTED` if this process cannot open enough
 *   sockets for its peers
 */
export function openNode(
  config: ConfigInput | Config,
  pid: Pid,
  options: OpenNodeOptions,
): ClusterNode {
  checkNodeOptions('openNode', options)
  const { transport, environment = systemEnvironment, probe, admit, ...overrides } = options
  if (typeof config === 'string' || isUrl(config)) {
    throw invalidConfig([
      `config: openNode does not read files (${String(config)}): use createNode`,
    ])
  }
  const clusterConfig = isConfig(config) ? config : decodeConfig(config)
  const ownConfig = nodeConfig(clusterConfig, pid, overrides)
  checkAdmit(ownConfig, admit)
  checkTransport(ownConfig, transport)
  return openConfigured(ownConfig, environment, transport, { probe, admit })
}

/**
 * Distinguishes a decoded `Config` from the raw contents of a config file, which lack `members`.
 */
function isConfig(config: unknown): config is Config {
  return typeof config === 'object' && config !== null && 'members' in config
}
