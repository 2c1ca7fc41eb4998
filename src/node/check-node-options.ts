/** Validates the options of `createNode` and `openNode`. */
import { isUrl } from '../common/base/built-ins.ts'
import {
  AN_OBJECT,
  A_FUNCTION,
  A_SCHEDULER,
  type OptionRules,
  type Rule,
  anyOf,
  checkArgument,
  checkOptions,
  withMethods,
} from '../common/model/check-arguments.ts'
import type { Admit } from '../common/model/admission.ts'
import { ClusterError } from '../common/model/cluster-error.ts'
import { HARDENED_FIELD, INSECURE_FIELD, LIMIT_FIELDS, TLS_FIELDS } from './config/config-codecs.ts'
import type { Environment } from '../common/ports/environment.ts'
import type { NodeConfig } from './config/config.ts'
import { provesPids } from '../common/model/endpoint.ts'
import type { TlsOptions } from '../common/model/tls.ts'

const TRANSPORT = withMethods('a transport', 'bind', 'connect')
const TEXT: Rule = { expected: 'text', accepts: (value) => typeof value === 'string' }
const PATH: Rule = {
  expected: 'a file path or a file: URL',
  accepts: (value) => typeof value === 'string' || isUrl(value),
}
const NO_FILE: Rule = {
  expected: 'no value',
  accepts: () => false,
  advice: () =>
    ': openNode does not read files, so pass secretKey or clusterSecret, or use createNode',
}

/** Turns an io-ts codec for a config field into a validation rule for the matching option. */
function ruleOf(codec: { readonly name: string; readonly is: (value: unknown) => boolean }): Rule {
  return { expected: codec.name, accepts: (value) => codec.is(value) }
}

const COMMON_RULES: Readonly<Record<string, Rule>> = {
  ...Object.fromEntries(Object.entries(LIMIT_FIELDS).map(([name, codec]) => [name, ruleOf(codec)])),
  insecure: ruleOf(INSECURE_FIELD),
  hardened: ruleOf(HARDENED_FIELD),
  secretKey: TEXT,
  clusterSecret: TEXT,
  environment: withMethods('an environment', 'random', 'monotonicMs', 'microtask'),
  admit: A_FUNCTION,
}

const TLS_RULES: OptionRules = {
  optional: {
    ...Object.fromEntries(Object.entries(TLS_FIELDS).map(([name, codec]) => [name, ruleOf(codec)])),
    identity: anyOf(ruleOf(TLS_FIELDS.identity), A_FUNCTION),
  },
}

/** The validation rule for each option of `createNode`. */
export const NODE_RULES: Readonly<Record<string, Rule>> = {
  ...COMMON_RULES,
  secretKeyFile: PATH,
  clusterSecretFile: PATH,
  tls: AN_OBJECT,
  transport: TRANSPORT,
}

/** Returns a hint to append to the error for the unknown option `key`, or an empty string. */
export function nodeOptionAdvice(key: string): string {
  return key === 'codec' || key === 'schema' ? `: to check messages, use typed(node, ${key})` : ''
}

const RULES: Readonly<Record<'createNode' | 'openNode', OptionRules>> = {
  createNode: { optional: NODE_RULES, advice: nodeOptionAdvice },
  openNode: {
    required: { transport: TRANSPORT },
    optional: {
      ...COMMON_RULES,
      secretKeyFile: NO_FILE,
      clusterSecretFile: NO_FILE,
      probe: withMethods('a probe', 'sent', 'received', 'dead'),
    },
    advice: nodeOptionAdvice,
  },
}

/**
 * Validates a node's options, such as its limits, secrets, transport and environment.
 *
 * @param call the calling function's name, for the error message
 * @throws ClusterError `INVALID_ARGUMENT`, whose `issues` list every problem
 */
export function checkNodeOptions(
  call: keyof typeof RULES,
  options: {
    readonly environment?: Environment | undefined
    readonly tls?: TlsOptions | undefined
  },
): void {
  checkArgument(call, 'options', options, AN_OBJECT)
  checkOptions(call, options, RULES[call])
  const { environment, tls } = options
  if (tls !== undefined) checkOptions(`${call}: tls`, tls, TLS_RULES)
  if (environment !== undefined) {
    checkArgument(call, 'environment.scheduler', environment.scheduler, A_SCHEDULER)
  }
}

/**
 * Rejects the `admit` option if the node cannot authenticate the processes that ask to join, unless
 * the config sets `insecure`.
 *
 * @throws ClusterError `INSECURE_ADMIT`
 */
export function checkAdmit(config: NodeConfig, admit: Admit | undefined): void {
  if (admit === undefined || config.keys !== undefined || config.insecure) return
  if (provesPids(config.bind)) return
  const message =
    `node ${config.pid} admits nodes that ask to join (through the admit option or a ` +
    '--discover seed), but it has no keys, so any process could join with any pid: give ' +
    'all nodes a shared secret (rx-cluster keygen --shared), or set "insecure": true'
  throw new ClusterError('INSECURE_ADMIT', message)
}
