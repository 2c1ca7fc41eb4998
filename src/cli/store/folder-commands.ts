/** `store inspect` and `store recover`, which work on the folder of a stopped replica. */
import { Command, Option } from 'commander'
import { type FolderReport, inspectReplica } from '../../raft/backup/inspect-replica.ts'
import { PID_MAX, type Pid } from '../../common/model/pid.ts'
import { type RecoverOptions, recoverReplica } from '../../raft/backup/recover-replica.ts'
import { escapeText, jsonLine } from '../../common/base/escape-text.ts'
import { EXIT } from '../exit-codes.ts'
import { UsageError } from '../errors.ts'
import { integerParser } from '../numbers.ts'
import { leftOutText, printerBeside } from './backup.ts'

type Row = readonly [name: string, value: string]
type Output = { readonly json?: boolean }

/** Creates the `inspect` and `recover` commands. */
export function folderCommands(): readonly Command[] {
  const sub = (name: string, description: string): Command =>
    new Command(name)
      .description(description)
      .argument('<folder>', 'folder of a stopped replica; it is not modified')
      .option('--json', 'print one JSON object')
  return [
    sub('inspect', "verify and describe a replica's folder").action(inspect),
    sub('recover', 'turn a surviving folder into a new group or a backup')
      .option('--to <directory>', 'write a folder for each member of a new group')
      .option(
        '--members <pids>',
        'members of the new group, such as 1,2,3 (default: the previous voters)',
        pidsOf,
      )
      .option('--group <name>', 'name of the new group (default: the previous name)')
      .addOption(
        new Option('--backup <file>', 'write a backup instead of a new group').conflicts([
          'to',
          'members',
          'group',
        ]),
      )
      .addOption(
        new Option('--force', 'allow an empty backup to replace one that has keys').conflicts('to'),
      )
      .option('--accept-loss', 'recover the readable part of a damaged folder')
      .addOption(
        new Option(
          '--machine <kind>',
          'type of state machine in the folder, if it cannot be detected',
        ).choices(['store', 'custom']),
      )
      .action(recover),
  ]
}

function pidsOf(text: string): readonly Pid[] {
  return text
    .split(/[\s,]+/)
    .filter(Boolean)
    .map(integerParser(0, PID_MAX))
}

async function inspect(folder: string, { json }: Output): Promise<void> {
  const report = await inspectReplica(folder)
  console.log(json === true ? jsonLine(report) : table(rowsOf(report)))
  if (report.problems.length > 0) process.exitCode = EXIT.failed
}

async function recover(
  folder: string,
  { json, ...options }: RecoverOptions & Output,
): Promise<void> {
  if (!('to' in options || 'backup' in options)) {
    throw new UsageError('pass --to <directory> for a new group, or --backup <file>')
  }
  const print = 'backup' in options ? printerBeside(options.backup) : console.log
  const report = await recoverReplica(folder, options)
  if (json === true) return print(jsonLine(report))
  const { machine, written, last, leasedKeys } = report
  const restore = machine === 'store' ? '`store restore`' : 'restoreReplica'
  const lines = [
    table([...rowsOf(report), ['machine', machine], ['written', written.join(', ')]]),
    '',
    `The log was kept up to entry ${last.index}. ` +
      'Writes that had not reached this replica are lost.',
    ...(leasedKeys ? [`${leftOutText(leasedKeys)}.`] : []),
    'to' in options
      ? 'Next: start each member on its new folder. Never use the old folders again.'
      : `Next: load the backup into a new group with ${restore}.`,
  ]
  print(lines.join('\n'))
}

function rowsOf(report: FolderReport): readonly Row[] {
  const { group, pid, replicaId, voters, learners, snapshotIndex, last, uncertain, problems } =
    report
  return [
    ['group', group],
    ['replica', `pid ${pid}, id ${replicaId}`],
    ['versions', `folder ${report.format}, state machine ${report.version}`],
    ['voters', voters.join(', ') || 'none'],
    ['learners', learners.join(', ') || 'none'],
    ['snapshot', snapshotIndex === 0 ? 'none' : `up to entry ${snapshotIndex}`],
    ['last entry', `${last.index}, term ${last.term}`],
    [
      'committed',
      uncertain === null
        ? 'yes, all entries'
        : `unknown for entries ${uncertain.first} to ${uncertain.last}`,
    ],
    ['integrity', problems.join('; ') || 'ok'],
  ]
}

function table(rows: readonly Row[]): string {
  return rows.map(([name, value]) => name.padEnd(12) + escapeText(value)).join('\n')
}
