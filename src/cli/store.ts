/** `rx-cluster store`: reads and writes the store of a running cluster. */
import { isError } from '../common/base/built-ins.ts'
import { CommandError, UsageError } from './errors.ts'
import { compact } from './store/compact.ts'
import { type StoreOptions, useNode, useStore, withStoreOptions } from './store/connection.ts'
import { askStatus } from './store/ask-status.ts'
import { backup, restore } from './store/backup.ts'
import { EMPTY, catchError, defer, expand, firstValueFrom, map, mergeMap, of, toArray } from 'rxjs'
import { fromJson, toJson } from '../common/codec/json-message.ts'
import { Command } from 'commander'
import { EXIT, EXIT_HELP } from './exit-codes.ts'
import { PID_MAX, type Pid } from '../common/model/pid.ts'
import type { StoreChange, StoreEntry } from '../raft/store/state/store-command.ts'
import { formatCount, formatInteger, integerParser } from './numbers.ts'
import { folderCommands } from './store/folder-commands.ts'
import { groupChannel } from '../common/ports/node-services.ts'
import { request } from '../services/requests/request.ts'
import { type MemberStatus, storeRequests } from '../raft/store/client/shared/store-requests.ts'
import { JOIN_HELP } from './join-target.ts'
import { findJsonProblems } from '../node/config/json-problems.ts'
import { escapeLines, escapeText, jsonLine } from '../common/base/escape-text.ts'
import { parseExactJson } from './parse-json.ts'
import { locks } from './store/locks.ts'
import { memberCommand } from './store/member.ts'
import { StoreClient } from '../raft/store/client/store-client.ts'
import { fullKey } from '../raft/store/client/keys/write-command.ts'
import { plainEntry } from '../raft/store/state/store-record.ts'
import { regularPids } from '../common/model/peer.ts'
import { retryAfter } from '../raft/store/client/shared/store-access.ts'
import { ClusterError, isClusterError } from '../common/model/cluster-error.ts'
import { status } from './store/status.ts'

const UNCERTAIN = 'The write may still take effect.'
const LOCKS_STAY = 'A lock is not a key: it is freed only by its holder, or when it expires.'
const HELP = `
Examples:
  rx-cluster store put cluster.json orders/1 '{"state":"new"}' --group orders
  rx-cluster store watch cluster.json orders/ --group orders --json
  rx-cluster store status cluster.json --group orders

The command joins the cluster as one of the config's occasional clients ("init" adds two). If the
config has none, pass a pid that no other process uses, such as --as 9.

${JOIN_HELP}
${EXIT_HELP}`

/** Creates the command `store`. */
export function storeCommand(): Command {
  const commands: readonly Command[] = [
    sub('get', 'print the value of a key').argument('<key>').action(get),
    sub('put', 'set a key')
      .argument('<key>')
      .argument('<value>', 'a JSON value or a plain string')
      .action(put),
    sub('delete', 'remove a key')
      .argument('<key>')
      .option('--prefix', 'atomically remove all keys that begin with <key>')
      .option(
        '--in-parts',
        'with --prefix: remove many keys without pausing the store, not atomically',
      )
      .option('--force', 'allow the empty prefix, which removes every key')
      .action(remove),
    sub('list', 'print the keys that begin with a prefix').argument('[prefix]').action(list),
    sub('watch', 'print changes as they happen, until ^C').argument('[prefix]').action(watch),
    sub('status', 'check the health of the group, and suggest the next step')
      .option('--wait', 'wait up to --timeout for the group to become healthy')
      .action(status),
    sub(
      'compact',
      'free disk space by making each replica take a snapshot and drop its log',
    ).action(compact),
    sub('locks', 'print the holder and the waiters of each lock').action(locks),
    sub('members', 'print the state of every replica').action(members),
    sub('transfer', 'transfer leadership to another member')
      .argument(
        '[pid]',
        'pid of the new leader (default: any other voter)',
        integerParser(0, PID_MAX),
      )
      .action(transfer),
    sub('backup', 'save all keys to a file')
      .argument('<file>', 'output file, or - for stdout')
      .option(
        '--local',
        'read from any replica; works without a majority, but may miss the latest writes',
      )
      .option('--force', 'allow an empty backup to replace one that has keys')
      .action(backup),
    sub('restore', 'restore a backup into an empty store')
      .argument('<file>', 'backup file, or - for stdin')
      .option('--overwrite', 'restore even if the store already has keys')
      .action(restore),
  ]
  const store = new Command('store').description('read and write the store of a running cluster')
  for (const command of commands) store.addCommand(withStoreOptions(command))
  for (const command of folderCommands()) store.addCommand(command)
  store.addCommand(memberCommand())
  return store.addHelpText('after', HELP)
}

function sub(name: string, description: string): Command {
  return new Command(name)
    .description(description)
    .argument('<config>', 'path to the JSON config file, or join:<cluster>')
}

function get(config: string, key: string, options: StoreOptions): Promise<void> {
  return useStore(config, options, async ({ store, first }) => {
    const entry = await first(store.get(key))
    if (entry === undefined) {
      console.error(`there is no key ${jsonLine(key)}`)
      process.exitCode = EXIT.failed
    } else if (options.json === true) console.log(jsonOf(entry))
    else {
      // A pipe or a file gets the exact string.
      const text = textOf(entry.value)
      console.log(process.stdout.isTTY ? escapeLines(text) : text)
    }
  })
}

function put(config: string, key: string, text: string, options: StoreOptions): Promise<void> {
  const value = valueOf(text)
  return useStore(config, options, async ({ store, first }) => {
    printRevision(await first(store.put(key, value), UNCERTAIN), options)
  })
}

function remove(
  config: string,
  key: string,
  options: StoreOptions & {
    readonly prefix?: boolean
    readonly inParts?: boolean
    readonly force?: boolean
  },
): Promise<void> {
  if (options.inParts === true && options.prefix !== true) {
    throw new CommandError('--in-parts requires --prefix')
  }
  if (options.prefix === true && key === '' && options.force !== true) {
    throw new CommandError('the empty prefix removes every key: pass --force if that is intended')
  }
  return useStore(config, options, async ({ store, first }) => {
    if (options.prefix !== true) {
      // Use a transaction, because `delete` does not report whether the key existed.
      const ifMissing = [{ key: fullKey('delete', '', key), ifRevision: 0 }]
      const deletion = store.transact({ if: ifMissing, then: [], else: [{ delete: key }] })
      const { isDone: wasMissing, revision } = await first(deletion, UNCERTAIN)
      if (wasMissing) console.error(`there is no key ${jsonLine(key)}. ${LOCKS_STAY}`)
      return printRevision({ revision }, options)
    }
    // With `--in-parts`, apply the timeout only to reaching the store, since the deletion may take
    // longer.
    if (options.inParts === true) await first(store.list(key, { limit: 1 }))
    const done = await (options.inParts === true
      ? firstValueFrom(store.deletePrefix(key, { atomic: false }))
      : first(store.deletePrefix(key), UNCERTAIN))
    const text = `${formatCount(done.deleted, 'key')} removed, revision ${done.revision}`
    console.log(options.json === true ? jsonLine(done) : text)
  })
}

function list(config: string, prefix: string | undefined, options: StoreOptions): Promise<void> {
  return useStore(config, options, async ({ store, first }) => {
    const access = StoreClient.accessOf(store as StoreClient)
    const query = { type: 'list', prefix: prefix ?? '', first: '', limit: Infinity } as const
    // Apply the timeout per page, since listing a large store may take longer.
    const listing = defer(() => first(access.read(query, 'linearizable'))).pipe(
      expand(({ more }) => (more === undefined ? EMPTY : first(more))),
      mergeMap(({ records }) => records),
      toArray(),
      retryAfter('REVISION_COMPACTED'),
    )
    for (const record of await firstValueFrom(listing)) {
      const entry = plainEntry(record)
      const { key, revision, value } = entry
      const line = `${`${revision}`.padStart(8)}  ${key}  ${textOf(value)}`
      console.log(options.json === true ? jsonOf(entry) : escapeText(line))
    }
  })
}

function watch(config: string, prefix: string | undefined, options: StoreOptions): Promise<void> {
  return useStore(config, options, ({ store }) => {
    const print = (change: StoreChange): void => {
      const { type, key, revision } = change
      const value = change.type === 'put' ? `  ${textOf(change.value)}` : ''
      const line = `${`${revision}`.padStart(8)}  ${type.padEnd(6)}  ${key}${value}`
      console.log(options.json === true ? jsonOf(change) : escapeText(line))
    }
    return new Promise((resolve, reject) => {
      const watching = store.watch(prefix ?? '').subscribe({ next: print, error: reject })
      const stop = (): void => {
        watching.unsubscribe()
        resolve()
      }
      for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, stop)
      process.stdout.once('error', stop)
    })
  })
}

function members(config: string, options: StoreOptions): Promise<void> {
  return useNode(config, options, async (node) => {
    const rows = await Promise.all(
      regularPids(node.peers.value).map((pid) =>
        firstValueFrom(
          askStatus(node, pid, options.group, options.timeout / 2).pipe(
            map(({ msg }): MemberRow => ({ pid, ...msg.status })),
            catchError((error: Error) => of<MemberRow>({ pid, problem: error.message })),
          ),
        ),
      ),
    )
    if (rows.every(({ role }) => role === undefined)) process.exitCode = EXIT.failed
    if (options.json === true) for (const row of rows) console.log(jsonLine(row))
    else {
      // Size the column to fit, because revisions have 16 digits after a restore.
      const width = Math.max(10, ...rows.map(({ revision = 0 }) => formatInteger(revision).length))
      console.log(`     pid  role         ${'revision'.padStart(width)}       bytes`)
      for (const row of rows) console.log(escapeText(rowText(row, width)))
    }
  })
}

/** A replica's status, or why it has not answered. */
type MemberRow = { readonly pid: Pid; readonly problem?: string } & Partial<MemberStatus>

function rowText(row: MemberRow, revisionWidth: number): string {
  const head = `${row.pid}`.padStart(8)
  if (row.problem !== undefined) return `${head}  no answer      ${row.problem}`
  const { role = '', voters = [], revision = 0, bytes = 0, isRecovering, isExcluded } = row
  const states = [
    isExcluded === true && 'excluded: run "store member replace"',
    isRecovering === true && 'recovering',
    !voters.includes(row.pid) && 'does not vote',
  ].filter(Boolean)
  const figures = `${formatInteger(revision).padStart(revisionWidth)}  ${formatInteger(bytes).padStart(10)}`
  return `${head}  ${role.padEnd(13)}${figures}  ${states.join(', ')}`.trimEnd()
}

function transfer(config: string, to: Pid | undefined, options: StoreOptions): Promise<void> {
  return useStore(config, options, async ({ node, members: pids, store, first }) => {
    // Read first, to wait for a leader and to find a member that answers.
    await first(store.list('', { limit: 1 }))
    const channel = groupChannel(node, 'store', options.group)
    const definition = storeRequests(options.group)
    const up = pids.filter((pid) => node.links.value.get(pid)?.state === 'up')
    for (const pid of up) {
      const answer = request(channel, pid, definition, { type: 'transfer', to })
      const leader = await first(
        answer.pipe(
          map(({ msg }) => msg.transfer),
          catchError((error: Error) => of(error)),
        ),
      )
      if (isClusterError(leader, 'REMOTE_ERROR')) {
        const { code, message } = leader.cause as ClusterError
        // Do not try another member: it would repeat the attempt, which blocks writes.
        if (code === 'TRANSFER_FAILED') throw new ClusterError(code, message)
      }
      if (isError(leader) && pid !== up.at(-1)) continue
      if (isError(leader)) throw leader
      console.log(options.json === true ? jsonLine({ leader }) : `node ${leader} is the leader`)
      return
    }
    throw new ClusterError(
      'TRANSFER_FAILED',
      'no member is connected, so the leader was not changed',
    )
  })
}

function printRevision({ revision }: { readonly revision: number }, { json }: StoreOptions): void {
  console.log(json === true ? jsonLine({ revision }) : `revision ${revision}`)
}

/**
 * Parses a command-line value as JSON, falling back to a plain string.
 * @throws UsageError if the value begins as JSON does, but is malformed
 */
function valueOf(text: string): unknown {
  try {
    return fromJson(parseExactJson(text))
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    // Allow for a leading single quote, which cmd.exe does not strip.
    if (!/^\s*(?:'?[{[]|")/.test(text)) return text
    const reason = findJsonProblems(text).syntaxError ?? error.message
    const advice = 'correct it, or write it as a JSON string, in double quotes, to store it as text'
    throw new UsageError(`the value is malformed JSON (${reason}): ${advice}`)
  }
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : jsonLine(toJson(value))
}

function jsonOf(entry: StoreEntry | StoreChange): string {
  return jsonLine('value' in entry ? { ...entry, value: toJson(entry.value) } : entry)
}
