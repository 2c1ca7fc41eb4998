/** Each setting reaches marble tests, `check` and simulations. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import type { Limits } from '../../src/common/model/limits.ts'
import { servicesOf } from '../../src/common/ports/node-services.ts'
import { createNode } from '../../src/index.ts'
import { LIMIT_KEYS } from '../../src/node/config/config-codecs.ts'
import { clusterCommand, runMarbleTests, simulateAsync } from '../../src/testing.ts'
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
    'applies from the %s of a simulated createNode',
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
      expect([applied, warnings]).toEqual([value, []])
    },
  )
})

it("the limits of a simulation override an application's setting", async () => {
  await simulateAsync({ peers: 1, limits: { maxStallMs: 1_000 } }, async (world) => {
    const node = await world.as(1, () => createNode({ peers }, 1, { maxStallMs: 2_000 }))
    expect(servicesOf(node)!.limits.maxStallMs).toBe(1_000)
    await world.sleep(100)
  })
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
  const [item = ''] = /\*\*Some settings\.\*\*[^.]*/.exec(textOf('testing/recording')) ?? []
  expect(item.match(/(?<=`)\w+(?=`)/g)).toEqual(LIMIT_KEYS.filter((key) => !(key in limits)))
})
