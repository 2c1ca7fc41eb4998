/** `rx-cluster store member`: adds, removes or replaces one member of a group. */
import { ClusterError, isClusterError } from '../../common/model/cluster-error.ts'
import { workingOf } from '../../problems/rules/survey.ts'
import type { MemberAction } from '../../problems/wording/survey.ts'
import { objectionTo } from './diagnosis.ts'
import { PID_MAX, type Pid } from '../../common/model/pid.ts'
import { type StoreOptions, useNode, withStoreOptions } from './connection.ts'
import { type Survey, surveyUntil } from './survey.ts'
import { escapeText, jsonLine } from '../../common/base/escape-text.ts'
import { filter, firstValueFrom, ignoreElements, map, merge, tap, timer } from 'rxjs'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { Command } from 'commander'
import { CommandError } from '../errors.ts'
import type { MemberChange } from '../../raft/replication/replica.ts'
import { askChange } from '../../raft/replication/admin/admin-requests.ts'
import { integerParser } from '../numbers.ts'

const NOTICE_MS = 3_000
const ACTIONS: readonly (readonly [MemberAction, description: string])[] = [
  ['add', 'add a running replica as a member once it has caught up'],
  ['remove', 'remove a member, running or not, unless the group would lose its majority'],
  ['replace', 'readmit a member that has a new, empty folder'],
]

/** Creates the command `member`. */
export function memberCommand(): Command {
  const member = new Command('member').description('add, remove or replace a member of the group')
  for (const [action, description] of ACTIONS) {
    const command = new Command(action)
      .description(description)
      .argument('<config>', 'path to the JSON config file, or join:<cluster>')
      .argument('<pid>', "pid of the replica's node", integerParser(0, PID_MAX))
      .action((config: string, pid: Pid, options: StoreOptions) =>
        useNode(config, options, (node) => changeMember(node, action, pid, options)),
      )
    member.addCommand(withStoreOptions(command))
  }
  return member
}

async function changeMember(
  node: ClusterNode,
  action: MemberAction,
  pid: Pid,
  options: StoreOptions,
): Promise<void> {
  const { group } = options
  const change = changeOf(node, action, pid)
  let hasWaited = false
  const survey = await surveyUntil(node, options, (one) => {
    const { mayPass = false, reason } = objectionTo(one, action, pid) ?? {}
    if (mayPass && !hasWaited) console.error(escapeText(`waiting, because ${reason}`))
    hasWaited = true
    return !mayPass
  })
  const objection = objectionTo(survey, action, pid)
  if (objection !== undefined) throw new CommandError(`nothing was changed: ${objection.reason}`)
  const contact = contactOf(survey, action === 'add' ? undefined : pid)
  const awaited = action === 'remove' ? 'the group to commit the change' : `node ${pid} to catch up`
  const notice = timer(NOTICE_MS).pipe(
    tap(() => console.error(`waiting for ${awaited}; Ctrl+C does not stop the change`)),
    ignoreElements(),
  )
  const lost = node.links.pipe(
    filter((links) => links.get(contact)?.state === 'down'),
    map((): never => {
      const advice = 'the group may still finish the change, so check "store status"'
      throw new CommandError(`the connection to node ${contact} was lost: ${advice}`)
    }),
  )
  const changed = merge(askChange(node, contact, group, change), notice, lost)
  const voters = await firstValueFrom(changed).catch((error: unknown) => {
    if (!isClusterError(error, 'REMOTE_ERROR')) throw error
    const { code, message } = error.cause as ClusterError
    // The new replica answered this command, so if `add` fails, the members probably cannot reach
    // it.
    const isUnreached = action === 'add' && code === 'CHANGE_FAILED'
    const advice =
      `This command can reach node ${pid}, so check that the members can too: each must have ` +
      'loaded a config that lists it.'
    throw new ClusterError(code, isUnreached ? `${message}\n${advice}` : message)
  })
  if (options.json === true) console.log(jsonLine({ group, voters }))
  else console.log(`the voters of ${jsonLine(group)} are now ${voters.join(', ')}`)
}

function changeOf(node: ClusterNode, action: MemberAction, pid: Pid): MemberChange {
  if (action !== 'add') return { [action]: [pid] }
  const peer = node.peers.value.get(pid)
  if (peer !== undefined && !peer.occasional) return { add: [peer] }
  const problem =
    peer === undefined && pid !== node.pid
      ? 'is not in the config: add it there first, for example with "init --add"'
      : 'is a client, and cannot host a replica'
  throw new CommandError(`nothing was changed: node ${pid} ${problem}`)
}

/**
 * Chooses a working voter to ask, preferably the leader.
 * @throws CommandError if all of them run on hand-made mailboxes
 */
export function contactOf(survey: Survey, except?: Pid): Pid {
  const working = workingOf(survey, survey.voters)
  const able = survey.nodes.filter(
    ({ pid, version }) => pid !== except && working.includes(pid) && version !== undefined,
  )
  const contact = able.find((one) => one === survey.leader) ?? able[0]
  if (contact !== undefined) return contact.pid
  throw new CommandError('the members run on hand-made mailboxes, which do not serve this command')
}
