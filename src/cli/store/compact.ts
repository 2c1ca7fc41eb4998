/** `rx-cluster store compact`: each replica takes a snapshot, and removes the log before it. */
import { type StoreOptions, useNode } from './connection.ts'
import { filter, firstValueFrom, map, merge } from 'rxjs'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { askCompaction } from '../../raft/replication/admin/admin-requests.ts'
import { escapeText, jsonLine } from '../../common/base/escape-text.ts'
import { formatInteger } from '../numbers.ts'
import { messageOf } from '../../common/base/thrown-text.ts'
import { outageOf } from '../../problems/rules/survey.ts'
import { messageOfFinding } from '../../problems/wording/survey.ts'
import { surveyUntil } from './survey.ts'

/** Compacts one member after another. It needs no majority, and exits with 1 if one fails. */
export function compact(config: string, options: StoreOptions): Promise<void> {
  return useNode(config, options, async (node) => {
    const survey = await surveyUntil(node, options, () => true)
    const members = survey.nodes.filter(({ pid }) =>
      [...survey.voters, ...survey.learners].includes(pid),
    )
    if (members.length === 0) {
      const outage = outageOf(survey)
      if (outage !== undefined) throw new CommandError(messageOfFinding(outage, survey.group))
      throw new CommandError('no member of the group was found: check that its nodes are running')
    }
    for (const { pid, state, role, origin } of members) {
      const lost = node.links.pipe(
        filter((links) => links.get(pid)?.state === 'down'),
        map((): never => {
          throw new CommandError('the connection was lost')
        }),
      )
      try {
        if (role === undefined) throw new CommandError(`its state is "${state}"`)
        if (origin === undefined)
          throw new CommandError(
            'it runs on a hand-made mailbox, which does not serve this command',
          )
        const done = await firstValueFrom(merge(askCompaction(node, pid, options.group), lost))
        const text = `node ${pid}: compacted from ${formatInteger(done.bytesBefore)} to ${formatInteger(done.bytes)} bytes`
        console.log(options.json === true ? jsonLine({ pid, ...done }) : text)
      } catch (error) {
        process.exitCode = EXIT.failed
        const problem = messageOf(error)
        if (options.json === true) console.log(jsonLine({ pid, problem }))
        else console.error(escapeText(`node ${pid} was not compacted: ${problem}`))
      }
    }
  })
}
