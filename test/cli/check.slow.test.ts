/** `rx-cluster check`, and the help and exit codes of all commands. */
import { describe, expect, it } from 'vitest'
import { quickCommand as command, commandHere, directory } from './command.ts'
import { createHash } from 'node:crypto'
import { formatKey } from '../../src/common/keys/key-text.ts'
import { generateClusterSecret } from '../../src/common/keys/cluster-secret.ts'
import { join } from 'node:path'

const COMPUTED_CONFIG = {
  selfHandle: 'tcp://127.0.0.1:',
  peersPid: '1,2',
  peersHandle: 'tcp://127.0.0.1:',
  startAddress: 5000,
  startMsgId: 1000,
  bufSize: 5000,
}

async function check(
  content: string | object,
): Promise<{ code: number | null; out: string; err: string }> {
  const files = await directory({ 'c.json': content })
  try {
    return await command('check', join(files.path, 'c.json'))
  } finally {
    await files[Symbol.asyncDispose]()
  }
}

describe('check', () => {
  it('prints the members of a config with computed addresses', async () => {
    const { code, out } = await check(COMPUTED_CONFIG)
    expect(code).toBe(0)
    expect(out).toContain('cluster "default", 2 members, computed addresses')
    expect(out).toMatch(/1 {2}tcp:\/\/127\.0\.0\.1:5001 {2}tcp:\/\/127\.0\.0\.1:5001/)
    expect(out).toMatch(/bufSize +5,000/)
    expect(out).toMatch(/bufBytes +64 MiB/)
    expect(out).toMatch(/closeTimeoutMs +5,000 ms/)
  })

  it('--json prints one object, also for an invalid config', async () => {
    const peers = [{ pid: 1, endpoint: 'tcp://10.0.0.1:5000' }]
    await using files = await directory({
      'c.json': { cluster: 'c', bufSize: 7, peers },
      'bad.json': { peers: 1 },
    })
    const good = await commandHere('check', '--json', join(files.path, 'c.json'))
    expect(good.code).toBe(4)
    expect(JSON.parse(good.out)).toMatchObject({
      ...{ cluster: 'c', insecure: false, exposed: [1], limits: { bufSize: 7 } },
      nodes: [{ pid: 1, endpoint: 'tcp://10.0.0.1:5000', fingerprints: [] }],
    })
    const bad = await commandHere('check', '--json', join(files.path, 'bad.json'))
    expect([bad.code, bad.err]).toEqual([3, ''])
    const { error } = JSON.parse(bad.out)
    expect(error).toMatchObject({ code: 'CONFIG_INVALID', issues: [expect.any(String)] })
  })

  it('warns of members that other machines can reach', async () => {
    const peers = [{ pid: 1, endpoint: 'tcp://10.0.0.1:5000', bind: 'tcp://*:5000' }]
    const refused = await check({ peers })
    expect(refused.out).toContain('Startup will fail with exit code 4, because "insecure" is not true')
    expect(refused.out).toContain('1 member,')
    // As `up` would end.
    expect(refused.code).toBe(4)
    const allowed = await check({ peers, insecure: true })
    expect(allowed.out).toContain('other machines can reach node 1 without')
    expect(allowed.code).toBe(0)
  })

  it('says of a config with one node alone what its start would say', async () => {
    const endpoint = 'tcp://127.0.0.1:7001'
    const remote = 'tcp://10.0.0.1:7001'
    await using files = await directory({
      'local.json': { cluster: 'c', endpoint },
      'remote.json': { endpoint: remote },
      'bound.json': { endpoint, bind: 'tcp://*:7001' },
    })
    const local = await commandHere('check', join(files.path, 'local.json'))
    expect(local.code).toBeUndefined()
    expect(local.out).toContain('is valid: cluster "c", one node, which discovers its peers')
    expect(local.out).toMatch(/^any {2}tcp:\/\/127\.0\.0\.1:7001 {2}tcp:\/\/127/m)
    for (const name of ['remote.json', 'bound.json']) {
      const refused = await commandHere('check', join(files.path, name))
      expect(refused.code).toBe(4)
      expect(refused.out).toContain('other machines can reach the node without')
    }
  })

  it('prints every error with its path, and exits with 3', async () => {
    const invalid = { peersPid: '1,x', selfHandle: 5, startAddress: 70_000, bufsize: 2 }
    const { code, out, err } = await check(invalid)
    expect([code, out]).toEqual([3, ''])
    for (const part of [
      'CONFIG_INVALID',
      'selfHandle:',
      'peersPid[1]:',
      'peersHandle:',
      'did you mean bufSize',
    ]) {
      expect(err).toContain(part)
    }
    expect(err).not.toContain('    at ')
  })

  it.each([
    ['not JSON', '{ "peers": [', 'CONFIG_NOT_JSON', 3],
    ['an array', '[]', 'CONFIG_INVALID', 3],
  ])('%s', async (_, content, part, expected) => {
    const { code, err } = await check(content)
    expect(code).toBe(expected)
    expect(err).toContain(part)
  })

  it('a missing file', async () => {
    const { code, err } = await commandHere('check', '/nowhere/c.json')
    expect(code).toBe(3)
    expect(err).toContain('CONFIG_UNREADABLE')
  })
})

describe('the command', () => {
  const secret = formatKey(createHash('sha256').update('a key').digest())
  it.each([
    [
      ['up', 'c.json', secret],
      "'(a string of 40 characters, hidden as a possible secret)' is invalid",
    ],
    [['up', 'c.json', '1', `--kee=${secret}`], "unknown option '--kee=(a string of 40 characters"],
    [['up', 'c.json', '1', `--secrt=${generateClusterSecret()}`], "'--secrt=(a string of 49 char"],
    [['store', 'get', 'c.json', 'a', '--as', secret], '(rx-cluster store get --help shows'],
    [['keygen', '--out', `${secret}/node.key`], 'no such file or directory'],
    [['show', secret], 'RECORDING_INVALID'],
    [['check', secret, '--json'], '"config":"(a string of 40 characters'],
    [[secret], 'unknown command'],
  ])('%# repeats no secret that stands in a wrong place', async (args, part) => {
    const { out, err } = await commandHere(...args)
    expect(out + err).toContain(part)
    expect(out + err).not.toContain(secret.slice(0, 10))
    expect(out + err).not.toContain('rxcs1_')
  })

  it.each([
    [['--help']],
    [['check', '--help']],
    [['up', '--help']],
    [['demo', '--help']],
    [['show', '--help']],
    [['keygen', '--help']],
    [['--version']],
  ])('%j exits with 0', async (args) => {
    const { code, out } = await commandHere(...args)
    expect(code).toBe(0)
    expect(out).not.toBe('')
    if (args.length === 2) expect(out).toContain('Exit codes:')
  })

  it.each([
    [[]],
    [['nonsense']],
    [['demo', '--peers', '1']],
    [['demo', '--messages', '1.5']],
    [['up', 'c.json']],
    [['show']],
    [['show', 'x.jsonl', '--last', '0']],
    [['show', 'x.jsonl', '--width', '5']],
    [['up', 'c.json', 'x']],
  ])('%j exits with 2 and an error', async (args) => {
    const { code, err } = await commandHere(...args)
    expect(code).toBe(2)
    expect(err).not.toBe('')
  })
})
