/** A real nginx in front of a port, with nothing but `proxy_pass`. It needs no privileges. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { freePorts } from '../harness/ports.js'
import { Program } from '../harness/program.js'
import { tempFolder } from '../harness/temp-folder.js'

/** Debian puts nginx in a folder that is only on the `PATH` of root. */
const executable = [...(process.env['PATH']?.split(delimiter) ?? []), '/usr/sbin']
  .map((folder) => join(folder, 'nginx'))
  .find(existsSync)
export const hasNginx = executable !== undefined
/** A suffix for the title of a skipped test. */
export const SKIP_NOTE = hasNginx ? '' : ' (skipped: nginx is not installed)'

/** Runs until the end of the test. `log` returns the access log. */
export async function startNginx(upstream: number): Promise<{ port: number; log(): string }> {
  const [[port], folder] = [(await freePorts(1)) as [number], tempFolder()]
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${folder}/${name};`)
  const config = `daemon off; master_process off; pid ${folder}/pid; events {}
    http {
      access_log ${folder}/access; ${temporary.join(' ')}
      server { listen 127.0.0.1:${port}; location / { proxy_pass http://127.0.0.1:${upstream}; } }
    }`
  writeFileSync(join(folder, 'nginx.conf'), config)
  const nginx = new Program([executable as string, '-e', 'stderr', '-c', join(folder, 'nginx.conf')])
  onTestFinished(async () => void (await nginx.kill()))
  await expect.poll(() => existsSync(join(folder, 'pid')) || nginx.output, { timeout: 20_000 }).toBe(true)
  return { port, log: () => readFileSync(join(folder, 'access'), 'utf8') }
}
