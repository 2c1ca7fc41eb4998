/** Commands and nodes report what they ignore, cannot check or cannot print. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { concatMap, interval } from 'rxjs'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { freePort } from '../../tools/harness/ports.js'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { generateClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { systemEnvironment } from '../../src/common/runtime/system.ts'
import { createNode, health, joinCluster } from '../../src/index.ts'
import { fileStorage, openStore } from '../../src/raft.ts'
import { testAuthority } from '../node/transports/certificates.ts'
import { RunningCommand, commandHere as run, ipcConfig } from './command.ts'

const ca = await testAuthority([1, 2])
const PEERS = [1, 2].map((pid) => ({ pid, endpoint: `tls://127.0.0.1:700${pid}` }))
let [folder, config, keys] = ['', '', '']
let warnings: string[] = []
const environment = { ...systemEnvironment, warn: (text: string) => void warnings.push(text) }
const write = (json: object) => fs.writeFileSync(config, JSON.stringify(json))
const add = async () => {
  const { out } = await run('init', config, '--add', '--hosts', '127.0.0.1', '--json')
  return JSON.parse(out).nodes[0].pid
}
const check = async (json: object) => {
  write(json)
  const { code = 0, out } = await run('check', config, '--json')
  return { code, ...JSON.parse(out) }
}

beforeEach(() => {
  folder = tempFolder()
  ;[config, keys, warnings] = [join(folder, 'c.json'), join(folder, 'keys'), []]
})
afterEach(() => void vi.unstubAllEnvs())

describe('init', () => {
  function retire(pid: number) {
    const json = JSON.parse(fs.readFileSync(config, 'utf8'))
    write({ ...json, peers: json.peers.filter((peer: { pid: number }) => peer.pid !== pid) })
  }
  const removeFiles = (pid: number) =>
    ['crt', 'key'].forEach((end) => fs.rmSync(join(keys, `node-${pid}.${end}`)))

  it('never gives a pid that has had a certificate', async () => {
    await run('init', config, '--tls', '--nodes', '2', '--no-clients')
    retire(2)
    removeFiles(2)
    expect(await add()).toBe(3)
    // A CA without the list.
    fs.rmSync(join(keys, 'issued-pids'))
    fs.writeFileSync(join(keys, 'node-2.crt.stolen'), '')
    retire(3)
    expect(await add()).toBe(4)
    for (const pid of [3, 4]) removeFiles(pid)
    retire(4)
    expect(await add()).toBe(5)
  })

  it.each(['--keys', '--shared', '--tls'])('%s keeps only the secrets out of Git', async (kind) => {
    await run('init', config, kind, '--dir', keys, '--nodes', '1', '--no-clients')
    const git = (...args: string[]) => String(execFileSync('git', args, { cwd: keys }))
    git('init', '-q')
    const open = kind === '--tls' ? 'ca.crt\nissued-pids\nnode-1.crt\n' : ''
    expect(git('ls-files', '-o', '--exclude-standard')).toBe(`.gitignore\n${open}`)
  })

  it('keeps a .gitignore', async () => {
    fs.writeFileSync(join(folder, '.gitignore'), 'mine')
    expect((await run('init', config, '--keys', '--dir', folder)).err).toBe('')
    expect(fs.readFileSync(join(folder, '.gitignore'), 'utf8')).toBe('mine')
  })

  it.each(['root@10.9.0.1', 'other.json'])('refuses the host %s', async (host) => {
    const result = await run('init', config, '--dir', keys, '--hosts', 'a', host)
    expect(result).toMatchObject({ code: 2, err: expect.stringContaining(host) })
    expect(fs.readdirSync(folder)).toEqual([])
  })

  it('promises no keys for a config that has none', async () => {
    await run('init', config)
    const args = ['init', config, '--add', '--dir', keys, '--hosts', '10.9.0.1']
    expect(await run(...args, '--keys')).toMatchObject({ code: 1, out: '' })
    const { out, err } = await run(...args)
    expect(out).not.toContain('its key')
    expect(err).toContain('cannot start without keys')
  })
})

describe('keygen', () => {
  it('says that a CA is new', async () => {
    await run('init', config, '--tls', '--nodes', '1', '--no-clients')
    fs.rmSync(keys, { recursive: true })
    expect((await run('keygen', '--cluster', config)).err).toContain('This CA is new')
  })

  it('writes through a symbolic link, and keeps the mode', async () => {
    write(ipcConfig(folder, 1))
    fs.chmodSync(config, 0o664)
    const link = join(folder, 'link.json')
    fs.symlinkSync('c.json', link)
    await run('keygen', '--cluster', link, '--dir', keys, '--write')
    expect(fs.readFileSync(config, 'utf8')).toContain('publicKey')
    expect([fs.readlinkSync(link), fs.statSync(config).mode & 0o777]).toEqual(['c.json', 0o664])
  })
})

describe('check', () => {
  const tls = (more: object) => ({ peers: PEERS, tls: { ...ca.tls, ...more } })
  it.each([
    [tls({ keyFile: 'typo' }), 'node 1 cannot start here'],
    [tls({ keyFile: 'typo', certFile: 'typo' }), 'this machine has none'],
    [tls({ caFile: undefined }), 'set tls.caFile'],
    [{ peers: PEERS }, 'no secret or certificate'],
    [{ endpoint: PEERS[0]!.endpoint, tls: ca.tls }, 'no pid'],
    [ipcConfig('/no/such/folder', 1), '/no/such/folder does not exist'],
    [{ endpoint: 'tcp://root@127.0.0.1:1', bind: 'tcp://127.0.0.1:1' }, 'user name'],
  ])('warns (%#)', async (json, text) => {
    const found = expect.arrayContaining([expect.stringContaining(text)])
    expect(await check(json)).toMatchObject({ code: 0, warnings: found })
    expect((await run('check', config)).out).toMatch(new RegExp(`^Warning: .*${text}`, 'm'))
  })

  it('prints the end of a CA that ends first', async () => {
    expect((await check(tls({}))).warnings).toEqual([])
    const caFile = join(folder, 'short.crt')
    const words = `x509 -in ca.crt -key ca.key -days 2 -out ${caFile}`.split(' ')
    execFileSync('openssl', words, { cwd: ca.folder })
    const [{ expiresAt }] = (await check(tls({ caFile }))).certificates
    expect((Date.parse(expiresAt) - Date.now()) / 864e5).toBeCloseTo(2, 1)
  })

  it('reads RX_CLUSTER_SECRET as each node does', async () => {
    vi.stubEnv('RX_CLUSTER_SECRET', generateClusterSecret())
    const remote = { pid: 1, endpoint: 'tcp://10.0.0.1:1' }
    const local = { pid: 2, endpoint: 'tcp://127.0.0.1:2' }
    expect(await check({ peers: [remote] })).toMatchObject({ code: 0, exposed: [], warnings: [] })
    expect(await check({ peers: PEERS })).toMatchObject({ code: 0, warnings: [] })
    expect(await check(tls({}))).toMatchObject({ certificates: [{ pid: 1 }, { pid: 2 }] })
    const open = { pid: 1, endpoint: 'tcp://127.0.0.1:1', bind: 'tcp://*:1' }
    for (const peers of [[local], [open, local]]) {
      expect((await check({ peers })).warnings).toEqual([expect.stringMatching(/^node 2 runs/)])
    }
  })
})

describe('a node', () => {
  async function open(options: object) {
    const endpoint = `tls://127.0.0.1:${await freePort()}`
    const node = await createNode({ endpoint }, 1, { environment, ...options })
    onTestFinished(() => node.close())
    return node
  }
  const NAME = 'URI:urn:rx-cluster:default:1'

  it('uses RX_CLUSTER_SECRET over TLS, unless it has certificates', async () => {
    vi.stubEnv('RX_CLUSTER_SECRET', generateClusterSecret())
    expect((await open({})).stats().secrets).toHaveLength(1)
    expect((await open({ tls: ca.tls })).stats().certificate).toBeDefined()
    expect(warnings).toEqual([])
  })

  it('of joinCluster names the variables that it ignores', async () => {
    vi.stubEnv('RX_CLUSTER_TLS_CERT_FILE', 'a.crt')
    const place = { host: '127.0.0.1', port: await freePort(), portCount: 1 }
    await using _ = await joinCluster({ cluster: 'c', ...place, environment })
    expect(warnings).toEqual([expect.stringContaining('ignores RX_CLUSTER_TLS_CERT_FILE')])
  })

  it('warns once of a near end, as health and check do, but not of a short life', async () => {
    const tls = await ca.issue(NAME, { days: 1 })
    const node = await open({ tls })
    const types = () => health(node).problems?.map(({ type }) => type) ?? []
    expect([warnings, types()]).toEqual([[], []])
    // Certificates begin an hour ago, so this one is in its last fifth.
    const ending = await ca.issue(NAME, { days: 0.005 })
    for (const file of ['certFile', 'keyFile'] as const) fs.copyFileSync(ending[file], tls[file])
    await expect.poll(types, { timeout: 10_000 }).toEqual(['certificate'])
    await new Promise((resolve) => setTimeout(resolve, 1_200))
    expect(warnings).toEqual([expect.stringMatching(/^node 1: the certificate expires at/)])
    expect((await check({ peers: [PEERS[0]], tls })).warnings).toEqual(warnings)
  })

  it('says that IP addresses in its certificate are not read', async () => {
    const tls = { ...(await ca.issue('IP:127.0.0.1')), identity: '127.0.0.{pid}' }
    await expect(open({ tls })).rejects.toThrow('IP addresses, which are not read')
  })
})

describe('with a closed pipe', () => {
  it('store watch ends with 0', async () => {
    const [member, client] = [1, 2].map((pid) => ({ pid, endpoint: `ipc://${folder}/${pid}` }))
    write({ peers: [member, { ...client, occasional: true }] })
    await using node = await createNode(config, 1)
    const storage = fileStorage(join(folder, 'data'))
    const store = openStore(node, { group: 'store', members: [1], storage })
    const puts = interval(50).pipe(concatMap((n) => store.put('n', n)))
    const writing = puts.subscribe()
    const { child, ended } = new RunningCommand('store', 'watch', config)
    onTestFinished(() => void child.kill('SIGKILL'))
    child.stdout.destroy()
    expect((await ended.finally(() => writing.unsubscribe())).code).toBe(0)
  })

  it.each([
    [1, 'store status CONFIG --as 2 --timeout 200'],
    [1, 'up CONFIG 1 --stay'],
    [0, 'dashboard CONFIG --as 2 --port 0'],
    [0, 'check CONFIG'],
    [3, 'check missing.json'],
    [0, '--help'],
  ])('the exit code is %d for %s', async (code, line) => {
    write(ipcConfig(folder, 2))
    const { child, ended } = new RunningCommand(...line.replace('CONFIG', config).split(' '))
    onTestFinished(() => void child.kill('SIGKILL'))
    child.stdout.destroy()
    child.stderr.destroy()
    expect((await ended).code).toBe(code)
  })
})
