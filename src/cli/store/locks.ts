/** `rx-cluster store locks`: who holds each lock or runs each singleton, and who waits. */
import { type Column, printTable } from '../table.ts'
import { type StoreOptions, useNode } from './connection.ts'
import { CommandError } from '../errors.ts'
import type { LockReport } from '../../raft/replication/admin/report.ts'
import { askLocks } from '../../raft/replication/admin/admin-requests.ts'
import { contactOf } from './member.ts'
import { firstValueFrom } from 'rxjs'
import { formatInteger } from '../numbers.ts'
import { jsonLine } from '../../common/base/escape-text.ts'
import { outageOf } from '../../problems/rules/survey.ts'
import { messageOfFinding } from '../../problems/wording/survey.ts'
import { surveyUntil } from './survey.ts'

const COLUMNS: readonly Column<LockReport>[] = [
  ['lock', ({ name }) => name],
  ['>holder', ({ holder }) => holder ?? '?'],
  ['>token', ({ token }) => token],
  ['>held', ({ heldMs }) => `${formatInteger(Math.floor(heldMs / 1_000))} s`],
  ['>ttl', ({ ttlMs }) => `${formatInteger(ttlMs)} ms`],
  ['next in line', queueText],
]

/** Prints the locks in order of their names. */
export function locks(config: string, options: StoreOptions): Promise<void> {
  return useNode(config, options, async (node) => {
    const survey = await surveyUntil(node, options, (one) => outageOf(one) === undefined)
    const outage = outageOf(survey)
    if (outage !== undefined) throw new CommandError(messageOfFinding(outage, survey.group))
    const held = await firstValueFrom(
      askLocks(node, contactOf(survey), options.group, options.timeout),
    )
    if (options.json === true) for (const lock of held) console.log(jsonLine(lock))
    else if (held.length === 0) console.log('no lock is held')
    else printTable(COLUMNS, held)
  })
}

function queueText({ waiting, next }: LockReport): string {
  const more = waiting > next.length ? ` and ${formatInteger(waiting - next.length)} more` : ''
  return `${next.map((pid) => pid ?? '?').join(', ')}${more}` || '-'
}
