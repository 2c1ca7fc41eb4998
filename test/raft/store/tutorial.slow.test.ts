/** Runs the store's tutorial and the reference's first sample as written: three processes, over TCP. */
import { execFileSync } from 'node:child_process'
import { expect, it, onTestFinished, vi } from 'vitest'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { absolute, documentsWith } from '../../docs/documents.ts'
import { fencesOf } from '../../docs/fences.ts'
import { freePorts } from '../../../tools/harness/ports.js'
import { join } from 'node:path'
import { startNode } from '../../support/processes.ts'
import { createPackedProject } from '../../docs/packed-project.ts'

let project: string

async function startAll(program: string) {
  project = createPackedProject()
  onTestFinished(() => rmSync(project, { recursive: true, maxRetries: 5 }))
  execFileSync(process.execPath, ['node_modules/rx-cluster/dist/cli/main.js', 'init'], {
    cwd: project,
  })
  const [config, ports] = [join(project, 'cluster.json'), await freePorts(5)]
  writeFileSync(
    config,
    readFileSync(config, 'utf8').replaceAll(/:\d+"/g, () => `:${ports.pop()}"`),
  )
  writeFileSync(join(project, 'app.mjs'), program)
  return [1, 2, 3].map(start)
}

function start(pid: number) {
  const app = startNode(['app.mjs', `${pid}`], { cwd: project })
  return Object.assign(app, { pid, stop: async () => (await app.kill('SIGTERM')).code })
}

const printing = (apps: ReturnType<typeof start>[], text: string) =>
  vi.waitUntil(() => apps.find(({ output }) => output.includes(text)), { timeout: 40_000 })

it(
  'the tutorial hands its job over, keeps its data, and exits with 0',
  { timeout: 120_000 },
  async () => {
    const { text } = documentsWith(/^js$/).find(({ path }) => path.endsWith('first-store.md'))!
    const blocks = fencesOf(text).filter(({ info }) => info === 'js')
    const apps = await startAll(blocks.map(({ body }) => body).join('\n'))
    await Promise.all([printing(apps, 'online: [1,2,3]'), printing(apps, 'start number 3')])
    const holder = await printing(apps, 'wrote report')
    const others = apps.filter((app) => app !== holder)
    for (const app of others) app.output = ''
    expect(await holder.stop()).toBe(0)
    await printing(others, `online: [${others.map(({ pid }) => pid)}]`)
    await printing(others, 'wrote report')
    others.push(start(holder.pid))
    await printing(others, 'start number 4')
    expect(await Promise.all(others.map((app) => app.stop()))).toEqual([0, 0, 0])
  },
)

it("the reference's sample sees its write, and exits with 0", async () => {
  const fences = fencesOf(readFileSync(absolute('docs/store/store.md'), 'utf8'))
  const apps = await startAll(fences.find(({ body }) => body.includes('openStore('))!.body)
  await Promise.all(apps.map((app) => printing([app], 'lamps')))
  const get = 'node_modules/rx-cluster/dist/cli/main.js store get cluster.json lamps --group stock'
  expect(`${execFileSync(process.execPath, get.split(' '), { cwd: project })}`).toBe('9\n')
  expect(await Promise.all(apps.map((app) => app.stop()))).toEqual([0, 0, 0])
})

it(
  'the tutorial outlives a full store, and tries its job again',
  { timeout: 120_000 },
  async () => {
    const { text } = documentsWith(/^js$/).find(({ path }) => path.endsWith('first-store.md'))!
    const blocks = fencesOf(text).filter(({ info }) => info === 'js')
    const program = blocks.map(({ body }) => body).join('\n')
    const apps = await startAll(program.replace('storage })', 'storage, maxStoreBytes: 1 })'))
    // One error is that of the start, and two are those of the job.
    const thirdError = (app: (typeof apps)[number]) => app.err.match(/the store is full/g)?.[2]
    await Promise.all(apps.map((app) => app.until(() => thirdError(app))))
    expect(await Promise.all(apps.map((app) => app.stop()))).toEqual([0, 0, 0])
  },
)

it("the reference's sample watches on after it has missed the history", async () => {
  const fences = fencesOf(readFileSync(absolute('docs/store/store.md'), 'utf8'))
  const sample = fences.find(({ body }) => body.includes('openStore('))!.body
  const apps = await startAll(`${sample.replace('storage:', 'snapshotBytes: 65_536, storage:')}
    import { firstValueFrom } from 'rxjs'
    process.on('SIGUSR2', async () => {
      for (let count = 0; count < 220; count++) await firstValueFrom(store.put('big', new Uint8Array(1e6)))
      await firstValueFrom(store.put('last', true))
      console.log('written')
    })`)
  await Promise.all(apps.map((app) => printing([app], 'lamps')))
  const [writer, absent] = [apps[0]!, apps[2]!]
  absent.child.kill('SIGSTOP')
  writer.child.kill('SIGUSR2')
  await writer.line((line) => line === 'written')
  absent.child.kill('SIGCONT')
  await absent.line((line) => line.includes("'last'"))
  expect(await Promise.all(apps.map((app) => app.stop()))).toEqual([0, 0, 0])
}, 120_000)
