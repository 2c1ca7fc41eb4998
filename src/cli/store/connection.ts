/** Connects a command to the store of a running cluster. */
import { type Observable, firstValueFrom, timeout } from 'rxjs'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import type { Command } from 'commander'
import { PID_MAX, type Pid } from '../../common/model/pid.ts'
import type { Store } from '../../raft/store/client/store.ts'
import { connectStore } from '../../raft/store/client/connect-store.ts'
import { type ClientOptions, openClient } from '../open-client.ts'
import { findMembers } from './find-members.ts'
import { integerParser } from '../numbers.ts'

const TIMEOUT_MS = 10_000

/** The options of the `store` commands that connect to a cluster. */
export interface StoreOptions extends ClientOptions {
  readonly group: string
  readonly timeout: number
  readonly json?: boolean
}

/** Adds the shared `store` options to a command. */
export function withStoreOptions(command: Command): Command {
  const pid = 'pid to connect as (default: an unused pid that the config marks "occasional")'
  return command
    .option('--as <pid>', pid, integerParser(0, PID_MAX))
    .option('--group <name>', "name of the store's group", 'store')
    .option(
      '--timeout <ms>',
      'how long to wait for an answer',
      integerParser(1, 3_600_000),
      TIMEOUT_MS,
    )
    .option('--json', 'print one JSON object per line')
    .option('--key <file>', "this command's secret key file (default: $RX_CLUSTER_KEY_FILE)")
    .option('--secret <file>', 'cluster secret file (default: $RX_CLUSTER_SECRET_FILE)')
    .option('--insecure', 'allow connections to other machines without keys')
}

/** The store as a command uses it. */
export interface StoreConnection {
  readonly node: ClusterNode
  readonly store: Store
  readonly members: readonly Pid[]
  /**
   * Returns the first value, or rejects with `NO_ANSWER` after the timeout.
   * @param note is appended to that error's message
   */
  first<T>(source: Observable<T>, note?: string): Promise<T>
}

/** Opens a node, runs `work`, and closes the node. */
export async function useNode(
  config: string,
  options: ClientOptions,
  work: (node: ClusterNode) => Promise<void>,
): Promise<void> {
  const node = await openClient(config, options)
  try {
    await work(node)
  } finally {
    await node.close()
  }
}

/** Connects to the store, runs `work`, and disconnects. */
export function useStore(
  config: string,
  options: StoreOptions & { readonly local?: boolean },
  work: (connection: StoreConnection) => Promise<void>,
): Promise<void> {
  const { group, timeout: timeoutMs } = options
  const first = <T>(source: Observable<T>, note: string = ''): Promise<T> => {
    const noAnswer = (): never => {
      const who = `no replica of the group "${group}" answered within ${timeoutMs} ms`
      const advice =
        `check that --group is right and a majority of the members is running. ${note}`.trimEnd()
      throw new ClusterError('NO_ANSWER', `${who}: ${advice}`)
    }
    return firstValueFrom(source.pipe(timeout({ first: timeoutMs, with: noAnswer })))
  }
  return useNode(config, options, async (node) => {
    const members = await findMembers(node, group, timeoutMs, options.local)
    await work({ node, store: connectStore(node, { group, members }), members, first })
  })
}
