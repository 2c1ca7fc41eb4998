/** Each setting reaches marble tests, `check` and simulations, or the user learns that it does not. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../harness/temp-folder.js'
import type { Limits } from '../../src/common/model/limits.ts'
import { servicesOf } from '../../src/common/ports/node-services.ts'
import { createNode } from '../../src/index.ts'
import { LIMIT_KEYS } from '../../src/node/config/config-codecs.ts'
import { clusterCommand, explore, runMarbleTests, simulateAsync } from '../../src/testing.ts'
import { quickCommand } from '../cli/command.ts'
import { textOf } from './documents.ts'

const WORDS: Partial<Limits> = {
  overflow: 'drop-oldest',
  onRestart: 'resend',
  connect: 'lazy',
  callsAfterStall: 'send',
}
/** No setting has its default. */
const ALL = Object.fromEntries(LIMIT_KEYS.map((key) => [key, WORDS[key] ?? 70_000]))
const peers = [{ pid: 1, endpoint: 'inproc://settings' }]

function collectWarnings(): string[] {
  const warnings: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => {
    warnings.push(`${text}`)
  })
  onTestFinished(() => spy.mockRestore())
  return warnings
}

describe.each(Object.entries(ALL))('%s', (key, value) => {
  it('is an option of a marble test', () => {
    const text = `# a test\ncluster 2 ${key}=${value} show=dead1\noutbox1 -a----------\n----\ndead1 ------------\n`
    const [result] = runMarbleTests(text, 'settings.txt', [clusterCommand({})])
    expect(result).toBeDefined()
    expect(result?.difference).toBeUndefined()
  })

  it.each(['config', 'options'])(
    'applies from the %s of a simulated createNode, or has a hint',
    async (place) => {
      const warnings = collectWarnings()
      const setting = { [key]: value }
      let applied: unknown
      await simulateAsync({ peers: 1 }, async (world) => {
        const node = await world.as(1, () =>
          place === 'config'
            ? createNode({ peers, ...setting }, 1)
            : createNode({ peers }, 1, setting),
        )
        applied = Reflect.get(servicesOf(node)!.limits, key)
        await world.sleep(100)
      })
      const remedy = `Add ${key}: ${JSON.stringify(value)} to the simulation's limits`
      expect(warnings).toEqual(applied === value ? [] : [expect.stringContaining(remedy)])
    },
  )
})

it('a simulation whose limits have a setting gives no hint', async () => {
  const warnings = collectWarnings()
  await simulateAsync({ peers: 1, limits: { maxStallMs: 1_000 } }, async (world) => {
    await world.as(1, () => createNode({ peers }, 1, { maxStallMs: 2_000 }))
    await world.sleep(100)
  })
  expect(warnings).toEqual([])
})

it('a setting that has its default gives no hint', async () => {
  const warnings = collectWarnings()
  await simulateAsync({ peers: 1 }, async (world) => {
    await world.as(1, () => createNode({ peers }, 1, { connect: 'eager', maxStallMs: 300_000 }))
    await world.sleep(100)
  })
  expect(warnings).toEqual([])
})

it('a setting that is dropped fails no strict search', async () => {
  const scenario = {
    async: true as const,
    peers: 1,
    untilMs: 100,
    strict: { allow: ['no checks'] },
    protocol: async () => void (await createNode({ peers }, 1, { maxStallMs: 2_000 })),
  }
  const result = await explore({ scenario, seeds: 2, throwOnFailure: false })
  expect(JSON.stringify(result)).toContain('maxStallMs is not applied')
  expect(result.failure).toBeUndefined()
})

it('check shows every setting of a file', async () => {
  const file = join(tempFolder(), 'cluster.json')
  writeFileSync(
    file,
    JSON.stringify({ peers: [{ pid: 1, endpoint: 'tcp://127.0.0.1:7001' }], ...ALL }),
  )
  const json = await quickCommand('check', file, '--json')
  expect(JSON.parse(json.out).limits).toEqual(ALL)
  const { out } = await quickCommand('check', file)
  expect(LIMIT_KEYS.filter((key) => !new RegExp(`^${key} +\\S`, 'm').test(out))).toEqual([])
})

it('the manual names the settings that a recording lacks', async () => {
  const node = await createNode({ peers, ...ALL }, 1)
  onTestFinished(() => node.close())
  const { limits } = node.recording()!
  const [item = ''] = /\*\*Some settings\.\*\*[^.]*/.exec(textOf('how-to/recording')) ?? []
  expect(item.match(/(?<=`)\w+(?=`)/g)).toEqual(LIMIT_KEYS.filter((key) => !(key in limits)))
})
