/** Runs the first tutorial's cluster with keys as it is written, with addresses of this machine. */
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { afterAll, expect, it } from 'vitest'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'
import { join } from 'node:path'
import { spawn, spawnSync } from 'node:child_process'
import { tmpdir } from 'node:os'

const MAIN = absolute('dist/cli/main.js')
const UP = 'npx rx-cluster up '
const block = fencesOf(readFileSync(absolute('docs/start/tour.md'), 'utf8')).find(({ body }) =>
  body.includes('rx-cluster init'),
)
const here = mkdtempSync(join(tmpdir(), 'rx-cluster-secured-'))
const there = join(here, 'there')
afterAll(() => rmSync(here, { recursive: true, force: true }))

/** Returns a command with this build, and with addresses and a port that only this test uses. */
function local(command: string): string {
  return (
    command
      .replaceAll('npx rx-cluster', `exec "${process.execPath}" "${MAIN}"`)
      .replaceAll('10.0.0.', '127.0.77.')
      // Addresses of this machine have keys only on demand.
      .replace(' init ', ' init --keys --port 7077 ')
  )
}

/** Runs a node until it says that its only link is up. */
function isConnected(command: string, cwd: string): Promise<string> {
  const child = spawn('sh', ['-c', local(command)], { cwd, stdio: ['pipe', 'pipe', 'pipe'] })
  let output = ''
  return new Promise((resolve) => {
    const read = (text: Buffer): void => {
      output += text.toString()
      if (output.includes('is up')) resolve(output)
    }
    child.stdout.on('data', read)
    child.stderr.on('data', read)
    child.once('close', () => resolve(output))
    afterAll(() => child.kill('SIGKILL'))
  })
}

// Linux has all of 127.0.0.0/8.
it.skipIf(process.platform !== 'linux')(
  'two nodes with keys connect',
  { timeout: 60_000 },
  async () => {
    const lines = block?.body.split('\n') ?? []
    const prepare = lines.filter((line) => !line.startsWith(UP) && !line.startsWith('scp '))
    const { status, stderr } = spawnSync('sh', ['-c', local(prepare.join('\n'))], { cwd: here })
    expect(status, stderr.toString()).toBe(0)
    mkdirSync(there)
    const copy = lines.find((line) => line.startsWith('scp ')) ?? ''
    const copied = copy.split(' ').slice(1, 3)
    for (const path of copied) copyFileSync(join(here, path), join(there, path.replace(/.*\//, '')))
    const [one = '', two = ''] = lines.filter((line) => line.startsWith(UP))
    const outputs = await Promise.all([isConnected(one, here), isConnected(two, there)])
    expect(outputs[0]).toContain('link to node 2 is up')
    expect(outputs[1]).toContain('link to node 1 is up')
  },
)
