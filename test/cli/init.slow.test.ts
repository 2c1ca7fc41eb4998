/** `rx-cluster init`: the config that it writes, and the commands that it prints. */
import { access, readFile, stat, writeFile } from 'node:fs/promises'
import { quickCommand as command, directory } from './command.ts'
import { describe, expect, it } from 'vitest'
import { programName } from '../../src/cli/invocation.ts'
import { quoted } from '../../src/common/runtime/shell-words.ts'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { readConfig } from '../../src/node/config/read-config.ts'

const execute = promisify(execFile)

interface Result {
  readonly nodes: readonly { readonly pid: number; readonly keyFile?: string }[]
  readonly next: readonly string[]
}

describe('init', () => {
  it('prints commands that start nodes with the config and the keys it wrote', async () => {
    await using files = await directory()
    const path = join(files.path, 'new.json')
    const dir = join(files.path, 'secret keys')
    const created = await command(
      ...['init', path, '--nodes', '2', '--cluster', 'orders', '--keys', '--dir', dir, '--json'],
    )
    expect(created.err).toBe('')
    const { nodes, next } = JSON.parse(created.out) as Result
    expect(nodes.map(({ pid }) => pid)).toEqual([1, 2])
    expect((await stat(nodes[1]?.keyFile ?? '')).mode & 0o777).toBe(0o600)
    // The ports of the config may be taken on this machine: the system picks them for the test.
    const config = JSON.parse(await readFile(path, 'utf8')) as { peers: object[] }
    const peers = config.peers.map((peer) => ({ ...peer, bind: 'tcp://127.0.0.1:0' }))
    await writeFile(path, JSON.stringify({ ...config, peers }))
    const { stdout } = await execute('sh', ['-c', `${next[0]} --json < /dev/null`])
    // The link to node 2, which does not run, may be down before.
    const lines = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as object)
    expect(lines).toContainEqual(expect.objectContaining({ type: 'ready', pid: 1 }))
  })

  it('replaces a config only with --force, and no secret key at all', async () => {
    await using files = await directory({ 'a.json': 'mine' })
    const path = join(files.path, 'a.json')
    const refused = await command('init', path)
    expect([refused.code, await readFile(path, 'utf8')]).toEqual([1, 'mine'])
    expect(refused.err).toContain('--force to replace it, or a new path')
    const dir = join(files.path, 'keys')
    const hosts = ['--hosts', 'db-1', '10.0.0.2', '10.0.0.2', '--dir', dir]
    const { out } = await command('init', path, '--force', '--port', '7000', ...hosts)
    expect(out).toContain(`  scp ${path} ${dir}/node-1.key db-1:\n`)
    expect(out).toContain('  ssh -t 10.0.0.2 npx rx-cluster up a.json 3 --key node-3.key')
    const config = await readConfig(path)
    expect([...config.members.values()]).toMatchObject([
      { endpoint: 'tcp://db-1:7000', bind: 'tcp://*:7000' },
      { endpoint: 'tcp://10.0.0.2:7000' },
      { endpoint: 'tcp://10.0.0.2:7001' },
      { pid: 1000, endpoint: 'tcp://db-1:7100', bind: 'tcp://*:7100', occasional: true },
      { pid: 1001, endpoint: 'tcp://db-1:7101', occasional: true },
    ])
    const key = await readFile(join(dir, 'node-1.key'), 'utf8')
    expect((await command('init', path, '--force', ...hosts)).code).toBe(1)
    expect(await readFile(join(dir, 'node-1.key'), 'utf8')).toBe(key)
  })

  it('says that hosts on this machine get no keys', async () => {
    await using files = await directory()
    const init = async (name: string, ...flags: string[]) => (await command('init', join(files.path, name), ...flags)).out
    expect(await init('a.json', '--hosts', '127.0.0.1', '127.0.0.2')).toContain('have no keys. For keys, add --keys --force')
    expect(await init('b.json')).not.toContain('no keys')
    expect(await init('a.json', '--hosts', '127.0.0.1', '127.0.0.2', '--keys', '--force', '--dir', join(files.path, 'keys'))).toMatch(/The secret keys are in(?![^]*no keys)/)
  })

  it('adds nodes to a config, with the next pids, and keys like the others', async () => {
    await using files = await directory()
    const path = join(files.path, 'a.json')
    const dir = join(files.path, 'keys')
    await command('init', path, '--hosts', '127.0.0.1,127.0.0.2', '--keys', '--dir', dir)
    const first = await readConfig(path)
    const added = await command('init', path, '--add', '--hosts', '127.0.0.2', '--dir', dir)
    expect(added.out).toContain(`up ${path} 3 --key ${dir}/node-3.key`)
    const { members } = await readConfig(path)
    expect([...members.values()]).toEqual([
      ...first.members.values(),
      expect.objectContaining({ pid: 3, endpoint: 'tcp://127.0.0.2:7002' }),
    ])
    expect(typeof members.get(3)?.publicKey).toBe('string')
    const renamed = await command('init', path, '--add', '--hosts', 'db-1', '--cluster', 'other')
    expect([renamed.code, renamed.err]).toEqual([2, expect.stringContaining('cannot be used with --cluster')])
  })

  it('prints a command of scp that takes an IPv6 address for a host', async () => {
    await using files = await directory()
    const [path, dir] = [join(files.path, 'a.json'), join(files.path, 'keys')]
    const { out } = await command('init', path, '--hosts', 'fd00::1', '--dir', dir)
    expect(out).toContain(`  scp ${path} ${dir}/node-1.key '[fd00::1]:'\n`)
    expect(out).toContain('  ssh -t fd00::1 npx')
  })

  it('brings the new config to the machines that have nodes already', async () => {
    await using files = await directory()
    const path = join(files.path, 'a.json')
    const options = ['--dir', join(files.path, 'keys'), '--json']
    await command('init', path, '--hosts', '10.0.0.1', '10.0.0.2', ...options)
    const added = await command('init', path, '--add', '--hosts', '10.0.0.2,10.0.0.3', ...options)
    const { next } = JSON.parse(added.out) as { next: readonly string[] }
    expect(next).toHaveLength(5)
    expect(next[0]).toBe(`scp ${path} 10.0.0.1:`)
  })

  it('names a wrong host, and writes nothing', async () => {
    await using files = await directory()
    const path = join(files.path, 'a.json')
    const { code, err } = await command('init', path, '--hosts', 'a b')
    expect([code, err]).toEqual([3, expect.stringContaining('peers[0].endpoint')])
    await expect(access(path)).rejects.toThrow('ENOENT')
  })
})

describe('the name of the program in printed commands', () => {
  it.each([
    ['/project/node_modules/.bin/rx-cluster', 'npx rx-cluster'],
    ['/usr/bin/rx-cluster', 'rx-cluster'],
    ['/clone/dist/cli/main.js', 'node dist/cli/main.js'],
    ["/clone/it's here/main.js", "node 'it'\\''s here/main.js'"],
  ])('started as %s it is %s', (script, name) => {
    expect(programName(script, '/clone')).toBe(name)
    expect(quoted('a-b.json')).toBe('a-b.json')
  })
})
