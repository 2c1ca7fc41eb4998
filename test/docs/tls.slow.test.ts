/** Runs the commands of the TLS guide, and then a store on the files that they have written. */
import { exec } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { firstValueFrom } from 'rxjs'
import { expect, it, onTestFinished } from 'vitest'
import { createNode } from 'rx-cluster'
import { fileStorage, openStore } from 'rx-cluster/raft'
// @ts-ignore The harness is JavaScript without declarations.
import { freePorts } from '../../tools/harness/ports.js'
import { MAIN, directory } from '../cli/command.ts'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'

it('creates, extends and renews a cluster that needs no addon', { timeout: 180_000 }, async () => {
  const folder = await directory()
  onTestFinished(async () => folder[Symbol.asyncDispose]())
  const run = async (script: string) => {
    const local = script.replaceAll('npx rx-cluster', `"${process.execPath}" --no-addons "${MAIN}"`)
    return (await promisify(exec)(`set -e\n${local}`, { cwd: folder.path })).stdout
  }
  const page = readFileSync(absolute('docs/running/transports.md'), 'utf8')
  const fences = fencesOf(page.slice(page.indexOf('## Certificates')))
  const blocks = (kind: string) =>
    fences.filter(({ info }) => info === kind).map(({ body }) => body)
  expect(await run(blocks('sh').join('\n'))).toContain('node 1001: valid until')
  expect(statSync(join(folder.path, 'keys/ca.key')).mode & 0o777).toBe(0o600)

  const path = join(folder.path, 'cluster.json')
  const text = readFileSync(path, 'utf8')
  expect(JSON.parse(text).tls).toEqual(JSON.parse(blocks('json')[0]!).tls)
  const ports = await freePorts(5)
  writeFileSync(
    path,
    text.replace(/:7\d{3}/g, () => `:${ports.pop()}`),
  )
  const members = [1, 2, 3]
  const stores = await Promise.all(
    members.map(async (pid) => {
      const node = await createNode(path, pid)
      onTestFinished(() => node.close())
      return openStore(node, {
        group: 'store',
        members,
        storage: fileStorage(join(folder.path, `data-${pid}`)),
      })
    }),
  )
  await run('npx rx-cluster store put cluster.json answer 42 --timeout 60000')
  expect(await firstValueFrom(stores[2]!.get('answer'))).toMatchObject({ value: 42 })
})
