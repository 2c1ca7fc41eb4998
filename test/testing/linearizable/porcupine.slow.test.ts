/** The verdicts of `linearizable` on recorded histories whose verdicts are known. */
import { describe, expect, it } from 'vitest'
import { MISSING_FIXTURES } from '../../raft/consensus/fixtures.ts'
import type { Model, Operation } from '../../../src/testing/linearizable/history.ts'
import { join } from 'node:path'
import { linearizable } from '../../../src/testing/linearizable/linearizable.ts'
import { type RegisterInput, registerModel } from '../../../src/testing/linearizable/models.ts'
import { readFileSync } from 'node:fs'

const FOLDER = join(process.env['RX_CLUSTER_FIXTURES'] ?? '', 'porcupine')

/** Pairs calls with answers, line by line. */
function readHistory<Input>(
  lines: readonly string[],
  parse: (
    line: string,
  ) => { client: string; type: string; name: string; value: string } | undefined,
  inputOf: (name: string, value: string) => Input,
  outputOf: (name: string, value: string, type: string) => unknown,
): readonly Operation<Input>[] {
  const open = new Map<string, { input: Input; start: number }>()
  const history: Operation<Input>[] = []
  for (const [at, line] of lines.entries()) {
    const parsed = parse(line)
    if (parsed === undefined) continue
    const { client, type, name, value } = parsed
    if (type === 'invoke') {
      open.set(client, { input: inputOf(name, value), start: at })
      continue
    }
    const call = open.get(client)
    if (call === undefined || type === 'info') continue
    open.delete(client)
    if (type === 'fail' && value.trim() === ':timed-out') {
      history.push({ client, ...call, end: Infinity })
      continue
    }
    history.push({ client, ...call, end: at, output: outputOf(name, value, type) })
  }
  return [...history, ...[...open].map(([client, call]) => ({ client, ...call, end: Infinity }))]
}

const valueOf = (text: string): unknown => (text === 'nil' ? undefined : Number(text))

function jepsen(text: string): readonly Operation<RegisterInput>[] {
  const lines = text.split('\n')
  return readHistory(
    lines,
    (line) => {
      const match = line.match(/ - (\d+)\s+:(\w+)\s+:(\w+)\s+(.*)$/)
      return match === null
        ? undefined
        : {
            client: match[1] ?? '',
            type: match[2] ?? '',
            name: match[3] ?? '',
            value: match[4] ?? '',
          }
    },
    (type, value): RegisterInput => {
      const [from, to] = (value.match(/\d+/g) ?? []).map(Number)
      if (type === 'cas') return { type, from, to }
      return type === 'write' ? { type, value: valueOf(value) } : { type: 'read' }
    },
    (type, value, result) => (type === 'cas' ? result === 'ok' : valueOf(value)),
  )
}

interface TextInput {
  readonly type: string
  readonly key: string
  readonly value: string
}

/** A map of texts that can be appended to. */
const TEXTS: Model<string, TextInput, unknown> = {
  initial: '',
  partition: ({ key }) => key,
  step: (text, { type, value }, answer) => {
    if (type === 'put') return value
    if (type === 'append') return text + value
    return answer === undefined || answer.output === text ? text : undefined
  },
}

function keyValue(name: string): readonly Operation<TextInput>[] {
  const lines = readFileSync(join(FOLDER, 'kv', `${name}.txt`), 'utf8').split('\n')
  const keys = new Map<string, string>()
  return readHistory(
    lines,
    (line) => {
      const match = line.match(/:process (\d+), :type :(\w+), :f :(\w+), :key "(.*)", :value (.*)}/)
      if (match === null) return undefined
      const [, client = '', type = '', operation = '', key = '', value = ''] = match
      keys.set(client, key)
      return { client, type, name: `${operation} ${key}`, value: value.replace(/^"|"$/g, '') }
    },
    (text, value) => {
      const [type = '', key = ''] = text.split(' ')
      return { type, key, value }
    },
    (_, value) => value,
  )
}

it('takes a read that timed out as a read without a result', () => {
  const history = jepsen('log - 1 :invoke :read nil\nlog - 1 :fail :read :timed-out')
  expect(history).toEqual([{ client: '1', input: { type: 'read' }, start: 0, end: Infinity }])
  expect(linearizable(history, registerModel).verdict).toBe('yes')
})

describe.skipIf(MISSING_FIXTURES !== '')(`recorded histories${MISSING_FIXTURES}`, () => {
  it('of etcd have the verdicts that are known', { timeout: 120_000 }, () => {
    const verdicts = readFileSync(join(FOLDER, 'verdicts.txt'), 'utf8').split('\n')
    const known = verdicts.flatMap((line) => {
      const [name = '', verdict] = line.split(' ')
      return name.startsWith('etcd_')
        ? [[name, verdict === 'linearizable' ? 'yes' : 'no'] as const]
        : []
    })
    const read = (name: string) => jepsen(readFileSync(join(FOLDER, 'jepsen', `${name}.log`), 'utf8'))
    const found = known.map(([name]) => [name, linearizable(read(name), registerModel).verdict])
    expect(known.length).toBeGreaterThan(50)
    expect(found).toEqual(known)
  })

  it.each(['c01', 'c10'])('of a store, %s', { timeout: 120_000 }, (name) => {
    expect(linearizable(keyValue(`${name}-ok`), TEXTS).verdict).toBe('yes')
    const { verdict, window } = linearizable(keyValue(`${name}-bad`), TEXTS)
    expect(verdict).toBe('no')
    expect(window?.length).toBeGreaterThan(0)
  })
})
