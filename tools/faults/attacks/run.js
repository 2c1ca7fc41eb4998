/** `npm run -s faults -- attacks`: runs attacks against a real node, and prints a row for each. */
import { runAttack } from './run-attack.js'
import { ATTACKS, attackNamed, rolesOf } from './catalogue.js'
import { readOptions } from '../../harness/options.js'
import { triesOf } from './attacker-tools.js'

const SECONDS = 10
/** With `--tries`: a run that has not done them by then is wrong. */
const TRIES_SECONDS_MAX = 600
/** All attacks of 60 s each would take longer than an hour, one by one. */
const ALL_AT_ONCE = 2
/** What the attack may add to the delays of the control. */
const SLOWER_MAX = 2
const USAGE = `Usage: npm run -s faults -- attacks [name…] [options]

Attacks a node between an honest peer and an attacker at \`nice 19\`. Exit code 1 when the node
crashes, accepts a spoof, or the honest peer loses anything.

Without names all attacks run, ${ALL_AT_ONCE} at once. Those whose delays are over ${SLOWER_MAX} times the control run
again afterwards, one by one.`
const OPTIONS = {
  seconds: { default: SECONDS, fraction: true, about: 'how long each attack takes' },
  'at-once': { min: 1, about: `how many run at the same time (default 1 with names, ${ALL_AT_ONCE} without)` },
  tries: { min: 1, about: 'the spoofs that count their tries: as many of each, however long it takes' },
  keys: { default: false, about: 'with keys, which is the default' },
  'no-keys': { default: false, about: 'without keys' },
  as: { choices: ['outsider', 'member'], about: 'with keys: one without a key of a peer, or a peer (default: what differs)' },
  'no-hardened': { default: false, about: 'with keys: the node is not hardened, as one that binds to loopback' },
  'no-control': { default: false, about: 'without the run against a bare ROUTER, and with the attacker at normal priority' },
  list: { default: false, about: 'the attacks, and what each does' },
}

/** Runs the command. @returns the exit code */
export async function runAttacks(args) {
  const { list, json, runs, atOnce, repeats, ...settings } = read(args)
  if (list) return print(ATTACKS.map(listed))
  const log = json ? console.error : console.log
  const rows = new Map()
  const runOne = async ({ attack, as }) => {
    const row = await once(attack, as, settings)
    rows.set(`${row.attack} ${as}`, row)
    log(lineOf(cellsOf(row)))
    for (const text of [row.problem, row.crash, row.note])
      if (text !== undefined) console.error(`  ${text}`)
  }
  log(lineOf(HEAD))
  await runAll(runs, atOnce, runOne)
  const slow = () => runs.filter(({ attack, as }) => isSlow(rows.get(`${attack.name} ${as}`)))
  if (repeats && slow().length > 0) {
    log('\nagain, one by one:')
    await runAll(slow(), 1, runOne)
  }
  const total = { ...totalOf([...rows.values()]), slow: slow().map(nameOf) }
  if (json) console.log(JSON.stringify({ ...total, rows: [...rows.values()] }))
  else print(['', JSON.stringify(total)])
  return [...rows.values()].every((row) => !isWrong(row)) ? 0 : 1
}

/** Calls `runOne` for each run in order, for up to `atOnce` at the same time. */
async function runAll(runs, atOnce, runOne) {
  const rest = runs.values()
  const work = async () => {
    for (const one of rest) await runOne(one)
  }
  await Promise.all(Array.from({ length: atOnce }, work))
}

function read(args) {
  const { values, positionals, refuse } = readOptions(USAGE, OPTIONS, { args, allowPositionals: true })
  const { keys, as, json, list, tries } = values
  const isAll = positionals.length === 0
  if (keys && values['no-keys']) refuse('either --keys or --no-keys')
  if (values['no-keys'] && as !== undefined) refuse('--as needs keys')
  const unknown = positionals.filter((name) => attackNamed(name) === undefined)
  if (unknown.length > 0) refuse(`unknown attack: ${unknown.join(', ')}; see --list`)
  const named = isAll ? ATTACKS : positionals.map(attackNamed)
  const attacks = tries === undefined ? named : named.filter(({ counts }) => counts)
  if (attacks.length === 0) refuse(`${positionals.join(' and ')}: tries are not counted`)
  const roles = (attack) => {
    if (values['no-keys']) return ['anyone']
    if (as !== undefined && !isAll) return [as]
    return rolesOf(attack).filter((role) => as === undefined || role === as)
  }
  return {
    ...{ list, json, tries },
    runs: attacks.flatMap((attack) => roles(attack).map((role) => ({ attack, as: role }))),
    seconds: tries === undefined ? values.seconds : TRIES_SECONDS_MAX,
    atOnce: values['at-once'] ?? (isAll ? ALL_AT_ONCE : 1),
    repeats: isAll && tries === undefined,
    hardened: !values['no-hardened'] && !values['no-keys'],
    hasControl: !values['no-control'],
  }
}

async function once(attack, as, settings) {
  try {
    const row = await runAttack(attack, as, settings)
    const tried = triesOf(row.did ?? {})
    // A spoof that was never tried has not been withstood.
    const needed = settings.tries ?? (attack.counts ? 1 : 0)
    return tried >= needed ? row : { ...row, problem: `only ${tried} of ${needed} tries` }
  } catch (error) {
    return { attack: attack.name, as, problem: error.stack }
  }
}

function isWrong({ problem, crashed, accepted, lost, duplicates, prototypesChanged }) {
  return problem !== undefined || crashed || accepted + lost + duplicates > 0 || prototypesChanged
}

/** Compares what takes the same time: the control is shorter than the attack. */
function isSlow(row) {
  const { loopDelayMedianMs, loopDelayControlMs, p99AttackMs, p99ControlMs } = row
  return (
    loopDelayMedianMs > SLOWER_MAX * loopDelayControlMs || p99AttackMs > SLOWER_MAX * p99ControlMs
  )
}

function totalOf(rows) {
  const sum = (name) => rows.reduce((total, row) => total + Number(row[name] ?? 0), 0)
  const max = (name) => rows.reduce((most, row) => Math.max(most, row[name] ?? 0), 0)
  return {
    attacks: rows.length,
    crashed: sum('crashed'),
    accepted: sum('accepted'),
    honestLost: sum('lost'),
    growthMbMax: max('growthMb'),
    loopDelayMsMax: max('loopDelayMs'),
  }
}

const HEAD = [
  ...['attack', 'as', 'crashed', 'growth MiB', 'loop ms: attack (max) / control', 'sent'],
  ...['receipts', 'lost', 'p99 ms: base > attack / control', 'accepted', ''],
]
const WIDTHS = [24, 8, 7, 10, 31, 7, 8, 5, 31, 8, 6]

function cellsOf(row) {
  const { attack, as } = row
  if (row.problem !== undefined) return [attack, as, ...HEAD.slice(3).map(() => ''), 'WRONG']
  const words = [
    ...[attack, as, row.crashed ? (row.documented ?? 'yes') : 'no', row.growthMb],
    `${row.loopDelayMedianMs ?? '-'} (${row.loopDelayMs ?? '-'}) / ${row.loopDelayControlMs ?? '-'}`,
    ...[row.sent, row.receipts, row.lost],
    `${row.p99BaseMs ?? '-'} > ${row.p99AttackMs ?? '-'} / ${row.p99ControlMs ?? '-'}`,
    row.accepted,
  ]
  const verdict = isWrong(row) ? 'WRONG' : isSlow(row) ? 'slow' : 'ok'
  return [...words.map((word) => `${word ?? '-'}`), verdict]
}

function nameOf({ attack, as }) {
  return `${attack.name} ${as}`
}

function lineOf(cells) {
  const pad = (cell, index) =>
    index < 2 ? cell.padEnd(WIDTHS[index]) : cell.padStart(WIDTHS[index])
  return cells.map(pad).join('  ')
}

function listed({ name, letter, finding = '', about }) {
  return `${letter}  ${name.padEnd(24)}  ${finding.padEnd(3)} ${about}`
}

function print(lines) {
  for (const line of lines) console.log(line)
  return 0
}
