// @ts-check
/** A real nginx on loopback, with little but `proxy_pass`. It needs no privileges. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from './ports.js'
import { Program } from './program.js'
import { tempFolder } from './temp-folder.js'

/** Debian puts nginx in a folder that is only on the `PATH` of root. */
const executable = [...(process.env['PATH']?.split(delimiter) ?? []), '/usr/sbin']
  .map((folder) => join(folder, 'nginx'))
  .find(existsSync)
export const hasNginx = executable !== undefined

const TEMPORARY = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']

/**
 * Starts a proxy that takes its upstreams in turn, and skips those that refuse a connection.
 *
 * @param {readonly string[]} upstreams each as `host:port`
 * @param {string} [directives] for its `server` block
 * @returns {Promise<{ port: number, log(): string, stop(): Promise<void> }>} `log` returns the access log
 */
export async function openNginx(upstreams, directives = '') {
  const port = await freePort()
  const folder = tempFolder()
  const config = `daemon off; master_process off; pid ${folder}/pid;
    worker_rlimit_nofile 16384;
    events { worker_connections 16384; }
    http {
      access_log ${folder}/access;
      ${TEMPORARY.map((name) => `${name}_temp_path ${folder}/${name};`).join(' ')}
      upstream instances { ${upstreams.map((one) => `server ${one} max_fails=0;`).join(' ')} }
      server {
        listen 127.0.0.1:${port};
        ${directives}
        location / { proxy_pass http://instances; }
      }
    }`
  writeFileSync(join(folder, 'nginx.conf'), config)
  const nginx = new Program([`${executable}`, '-e', 'stderr', '-c', join(folder, 'nginx.conf')])
  while (!existsSync(join(folder, 'pid'))) {
    const ending = await Promise.race([nginx.ended, sleep(20)])
    if (ending !== undefined) throw new Error(`nginx has ${nginx.describeEnd(ending)}`)
  }
  return {
    port,
    log: () => readFileSync(join(folder, 'access'), 'utf8'),
    stop: async () => void (await nginx.kill()),
  }
}
