/**
 * Conversations of replicas, as text: what Raft does, and where the thesis says so.
 *
 * `REWRITE=1 npx vitest run test/raft/consensus/raft/scripts` writes what follows `----`. Review the
 * difference: a rewritten file is not correct because it was rewritten.
 */
import { ScriptGroup, describeLog, describeProgress } from './script-group.ts'
import { describe, expect, it } from 'vitest'
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Raft } from '../../../../src/raft/consensus/raft/raft-state.ts'

const FOLDER = fileURLToPath(new URL('scripts/', import.meta.url))
/** A command, a ruler, and its output up to the next empty line. */
const COMMAND = /^([a-z][^\n]*)\n----\n((?:[^\n]+\n)*)/gm

/** Runs the commands of a script. Returns its text with their present output. */
function rerun(text: string): string {
  const lines: string[] = []
  const trace = (line: string): void => void lines.push(line)
  let group: ScriptGroup | undefined
  return text.replace(COMMAND, (_, line: string) => {
    const [command = '', ...args] = line.split(' ')
    if (command === 'group') {
      const pids = Array.from({ length: Number(args[0]) }, (_each, index) => index + 1)
      const tuning = args.includes('entry-by-entry')
        ? { appendBytesMax: 1, heartbeatMs: 1_000 }
        : {}
      group = new ScriptGroup({ voters: pids, learners: [], index: 0, tuning }, trace)
    } else if (group === undefined) throw new Error(`"${line}" stands before "group"`)
    else execute(group, command, args, trace)
    const output = lines.splice(0)
    return [line, '----', ...(command === 'lead' ? output.slice(-1) : output), ''].join('\n')
  })
}

function describeRole({ pid, role, term }: Raft): string {
  return `${pid} is ${role} in term ${term}`
}

function execute(
  group: ScriptGroup,
  command: string,
  args: readonly string[],
  trace: (line: string) => void,
): void {
  const pids = args.map(Number)
  const [pid = 0, ms = 0] = pids
  switch (command) {
    case 'campaign':
      return group.step(pid, { type: 'campaign' })
    case 'lead':
      group.step(pid, { type: 'campaign' })
      group.stabilize()
      return trace(describeRole(group.raft(pid)))
    case 'propose':
      return group.propose(pid, args.slice(1).join(' '))
    case 'read':
      return group.step(pid, { type: 'read', ticket: undefined, lease: true })
    case 'write':
      for (const each of pids) group.finishWrites(each)
      return
    case 'send':
      for (const each of pids) group.send(each)
      return
    case 'deliver':
    case 'drop':
      group.deliver(pids, command === 'drop')
      return
    case 'stabilize':
      return group.stabilize(pids.length === 0 ? undefined : pids)
    case 'wait':
      return group.wait(pid, ms)
    case 'log':
      return describeLog(group.raft(pid)).forEach(trace)
    case 'progress':
      return describeProgress(group.raft(pid)).forEach(trace)
    default:
      throw new Error(`there is no command "${command}"`)
  }
}

describe('the script', () => {
  it.each(readdirSync(FOLDER))('%s', (name) => {
    const file = FOLDER + name
    const text = readFileSync(file, 'utf8')
    const rewritten = rerun(text)
    if (process.env['REWRITE'] === '1') writeFileSync(file, rewritten)
    else expect(text).toBe(rewritten)
    expect(rewritten.match(COMMAND)?.length).toBeGreaterThan(3)
  })
})
