/** `rx-cluster up`: two processes, driven through pipes. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { MAIN, type RunningCommand, UpNodes, command, ipcConfig } from './command.ts'
import { type DiscoveryOptions, checkSecrets, nodeOf } from '../../src/cli/up/discovery.ts'
import { describeError } from '../../src/cli/errors.ts'
import { EMPTY } from 'rxjs'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { spawnSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'

let nodes: UpNodes
let config: string
beforeEach(async () => {
  nodes = await UpNodes.create()
  config = nodes.config
})
afterEach(() => nodes[Symbol.asyncDispose]())

const up = (...args: string[]): RunningCommand => nodes.start(config, ...args)

const containing =
  (part: string) =>
  (line: string): boolean =>
    line.includes(part)

describe('the plain format', () => {
  it('sends lines to all peers or to one, prints link states, and ends with the input', async () => {
    const [one, two] = [up('1'), up('2')]
    await Promise.all([
      one.line(containing('* link to node 2 is up')),
      two.line(containing('* link to node 1 is up')),
    ])
    one.writeLine('hello, all')
    expect(await two.line(containing('hello, all'))).toBe('1: hello, all')
    two.writeLine('@1 only you')
    expect(await one.line(containing('only you'))).toBe('2: only you')
    one.writeLine('@oops')
    expect(await one.line(containing('! not sent'))).toBe(
      '! not sent: to send to one peer, use the form "@2 hello"',
    )
    one.writeLine('@7 lost')
    expect(await one.line(containing('lost'))).toBe('! a message to node 7 was not delivered (unknown-pid): lost')
    two.child.stdin.end()
    expect((await two.ended).code).toBe(0)
    await one.line(containing('* link to node 2 is down: '))
    one.child.kill('SIGINT')
    expect((await one.ended).code).toBe(0)
  })

  it('prints links that were down before the node was open', async () => {
    const peers = [
      { pid: 1, endpoint: `ipc://${nodes.path}/node-1` },
      { pid: 2, endpoint: 'tcp://rx-cluster.invalid:7001' },
    ]
    await writeFile(config, JSON.stringify({ peers, insecure: true }))
    const line = await up('1').line(containing('* link to node 2'))
    expect(line).toContain('* link to node 2 is down: getaddrinfo')
  })

  it('--record writes a recording that show draws', async () => {
    const recordingPath = join(nodes.path, 'node-1.jsonl')
    const [one, two] = [up('1', '--record', recordingPath), up('2')]
    await Promise.all([
      one.line(containing('* link to node 2 is up')),
      two.line(containing('* link to node 1 is up')),
    ])
    two.writeLine('hello')
    await one.line(containing('2: hello'))
    one.writeLine('bye')
    await two.line(containing('bye'))
    one.child.stdin.end()
    expect((await one.ended).code).toBe(0)
    const drawn = await command('show', recordingPath)
    expect(drawn.code).toBe(0)
    // Node 2 may have started later: then the first letter says why its link was not up yet.
    const [, received, sent] = /^(.) = from 2: "hello"\n(.) = to 2: "bye"$/m.exec(drawn.out) ?? []
    expect(drawn.out).toMatch(new RegExp(`^node 1 \\^.*${sent}.*\\|$`, 'm'))
    expect(drawn.out).toMatch(new RegExp(`^peer 2 [^!]*\\^.*${received}.*$`, 'm'))
  })

  it('all lines before the end of the input are delivered', async () => {
    const [one, two] = [up('1'), up('2')]
    await one.line(containing('* link to node 2 is up'))
    const count = 12_000
    for (let line = 0; line < count; line++) one.writeLine(`line ${line}`)
    one.child.stdin.end()
    expect((await one.ended).code).toBe(0)
    const received = two.lines.filter(containing(': line '))
    expect(received).toEqual(Array.from({ length: count }, (_, line) => `1: line ${line}`))
  })
})

describe('plain output', () => {
  it('names the file of an invalid config', async () => {
    await writeFile(config, '{"peers":[{"pid":1}]}')
    const { code, err } = await command('up', config, '1')
    expect(code).toBe(3)
    expect(err).toContain(`CONFIG_INVALID: ${config}: `)
  })

  it('escapes control characters of messages', async () => {
    const [one, two] = [up('1', '--json'), up('2')]
    await one.line(containing('"state":"up"'))
    one.writeLine(JSON.stringify({ pid: 2, msg: 'a\u001B[2J\n* 9 is up' }))
    expect(await two.line(containing('1: a'))).toBe('1: a\\u001b[2J\\n* 9 is up')
  })

  it('reports a message that cannot be delivered before the end, and exits with 1', async () => {
    const one = up('1')
    await one.line(containing('node 1 is listening'))
    one.writeLine('@2 never')
    one.child.stdin.end()
    const { code, out } = await one.ended
    expect(out).toContain('* the input has ended, so this node is closing; use --stay to keep it running')
    expect(out).toContain('! a message to node 2 was not delivered (closed): never')
    expect(code).toBe(1)
  })
})

describe('the end of a node', () => {
  it.runIf(process.platform === 'linux')('says that its output has no room', () => {
    const full = openSync('/dev/full', 'w')
    const args = [MAIN, 'up', config, '1', '--stay']
    const { status, stderr } = spawnSync(process.execPath, args, {
      stdio: ['ignore', full, 'pipe'],
    })
    closeSync(full)
    expect([status, `${stderr}`]).toEqual([1, expect.stringContaining('ENOSPC')])
  })

  it('says what it waits for, and a second signal ends it at once', async () => {
    const one = up('1')
    await one.line(containing('node 1 is listening'))
    one.writeLine('@2 never')
    one.writeLine('@oops')
    await one.line(containing('! not sent'))
    one.child.kill('SIGINT')
    expect(await one.line(containing('closing'))).toBe(
      '* closing: waiting to deliver 1 envelope to node 2; ^C exits immediately',
    )
    one.child.kill('SIGINT')
    expect((await one.ended).code).toBe(130)
  })

  it('ends at once by the first signal after the end of the input', async () => {
    const one = up('1')
    one.writeLine('@2 never')
    one.child.stdin.end()
    await one.line(containing('closing'))
    one.child.kill('SIGINT')
    expect((await one.ended).code).toBe(130)
  })

  it('says what to do where too few descriptors are allowed to load it', () => {
    const args = ['-c', 'ulimit -n 40; exec "$0" "$@"', process.execPath, MAIN, 'up', config, '1']
    const { status, stderr } = spawnSync('sh', args, { encoding: 'utf8' })
    expect([status, stderr]).toEqual([1, expect.stringMatching(/^DESCRIPTORS_EXHAUSTED: .*ulimit -n.*\n$/)])
    // With a still lower limit, Node.js cannot open the files of the command.
    const unloaded = Object.assign(new Error('open'), { code: 'EMFILE' })
    expect(describeError(unloaded)).toMatch(/^the file descriptor limit is too low.*ulimit -n 1024/)
  })

  it('--stay runs on without an input, until a signal', async () => {
    const [one, two] = [up('1', '--stay'), up('2', '--stay')]
    for (const { child } of [one, two]) child.stdin.end()
    await one.line(containing('^C or SIGTERM exits'))
    await Promise.all([
      one.line(containing('* link to node 2 is up')),
      two.line(containing('* link to node 1 is up')),
    ])
    for (const { child } of [one, two]) child.kill('SIGTERM')
    expect((await one.ended).code).toBe(0)
    expect((await two.ended).code).toBe(0)
  })
})

describe('the JSON format', () => {
  it('is one JSON object per line, in both directions', async () => {
    const [one, two] = [up('1', '--json'), up('2', '--json')]
    await one.line(containing('"state":"up"'))
    const msg = {
      term: 1,
      big: { $bigint: '9007199254740993' },
      bytes: { $bytes: 'AQI=' },
      none: null,
    }
    one.writeLine(JSON.stringify({ pid: 2, msgId: 7, msg }))
    const envelope: unknown = JSON.parse(await two.line(containing('"type":"envelope"')))
    expect(envelope).toMatchObject({ type: 'envelope', pid: 1, msgId: 7, msg })
    two.writeLine(JSON.stringify({ pid: -1, re: 7, msg: 'reply' }))
    expect(JSON.parse(await one.line(containing('reply')))).toMatchObject({
      pid: 2,
      re: 7,
      msg: 'reply',
    })
    const headers = { trace: '1' }
    const error = { code: 'FULL', message: 'later' }
    two.writeLine(JSON.stringify({ pid: 1, re: 7, headers, error }))
    const failed = JSON.parse(await one.line(containing('FULL'))) as object
    expect(failed).toMatchObject({ type: 'envelope', pid: 2, re: 7, headers, error })
    expect(failed).not.toHaveProperty('msg')
    for (const line of one.lines) expect(JSON.parse(line)).toHaveProperty('type')
  })

  it('sends a line unchanged or refuses it, and then exits with 1', async () => {
    const [one, two] = [up('1', '--json'), up('2', '--json')]
    await one.line(containing('"state":"up"'))
    one.child.stdin.write('{"pid":2,"msg":"café"}\r{"pid":2,"msg":1234567890123456789}\r', 'latin1')
    one.child.stdin.end('{"pid":2,"msg":"a\u2028b"}')
    expect(await two.line(containing('"envelope"'))).toContain('"msg":"a\\u2028b"')
    expect((await one.ended).code).toBe(1)
    expect(one.lines.filter(containing('"error"')).map((line) => JSON.parse(line))).toMatchObject([
      { line: 1, problem: expect.stringContaining('not UTF-8 text') },
      { line: 2, problem: expect.stringContaining('$bigint') },
    ])
  })

  it('exits with 1 at the end of an input whose line became a dead letter', async () => {
    const one = up('1', '--json')
    one.child.stdin.end('{"pid":"2","msg":"a"}\n')
    expect(await one.ended).toMatchObject({ code: 1, out: expect.stringContaining('dead-letter') })
  })

  it('reports an invalid line as an error or a dead letter, and goes on', async () => {
    const one = up('1', '--json')
    await one.line(containing('"type":"ready"'))
    for (const line of ['{', '5', '{"pid":2}', '{"pid":2.5,"msg":0}', '{"pid":9,"msg":0}'])
      one.writeLine(line)
    await one.line(containing('unknown-pid'))
    const types = one.lines.map((line) => (JSON.parse(line) as { type: string }).type)
    expect(types.filter((type) => type === 'error')).toHaveLength(3)
    expect(types.filter((type) => type === 'dead-letter')).toHaveLength(2)
  })
})

describe('a node that cannot start', () => {
  it('exits with 3 for a pid that is not in the config', async () => {
    const { code, err } = await command('up', config, '9')
    expect(code).toBe(3)
    expect(err).toContain('PID_NOT_IN_CONFIG')
  })

  it('exits with 4 for an address that other machines can reach, and says what to do', async () => {
    await writeFile(
      config,
      JSON.stringify({ peers: [{ pid: 1, endpoint: 'tcp://10.0.0.1:1', bind: 'tcp://*:0' }] }),
    )
    const { code, err } = await command('up', config, '1')
    expect(code).toBe(4)
    expect(err).toContain('INSECURE_BIND')
    expect(err).toContain('insecure')
  })

  it('exits with 1 before it starts if the recording has no directory', async () => {
    const { code, out, err } = await command('up', config, '1', '--record', '/nowhere/x.jsonl')
    expect([code, out]).toEqual([1, ''])
    expect(err).toContain('there is no directory /nowhere; create it first (mkdir -p /nowhere)')
  })

  it("names any other problem of the recording's directory", async () => {
    const { code, err } = await command('up', config, '1', '--record', `${config}/a/x.jsonl`)
    expect([code, err]).toEqual([1, expect.stringContaining('cannot record: ENOTDIR')])
  })

  it('exits with 4 for an address that is taken', async () => {
    const one = up('1')
    await one.line(containing('node 1 is listening'))
    const { code, err } = await command('up', config, '1')
    expect(code).toBe(4)
    expect(err).toContain('ADDRESS_IN_USE')
    expect(one.child.exitCode).toBe(null)
  })
})

describe('discovery', () => {
  it('three nodes without a config find each other by one seed', async () => {
    const endpoint = (pid: number): string => `ipc://${nodes.path}/found-${pid}`
    const common = ['--insecure', '--discover', `seed:${endpoint(1)}`]
    const found = [1, 2, 3].map((pid) =>
      nodes.start('--pid', `${pid}`, '--endpoint', endpoint(pid), ...common),
    )
    const others = found.flatMap((node, index) =>
      [1, 2, 3]
        .filter((pid) => pid !== index + 1)
        .map((pid) => node.line(containing(`* link to node ${pid} is up`))),
    )
    await Promise.all(others)
  })

  it('--watch follows the config, and SIGHUP reads it again', async () => {
    await writeFile(config, JSON.stringify(ipcConfig(nodes.path, 1)))
    const one = up('1', '--watch')
    await one.line(containing('* node 1 is listening'))
    await writeFile(config, JSON.stringify(ipcConfig(nodes.path, 2)))
    one.child.kill('SIGHUP')
    const two = up('2')
    await Promise.all([
      one.line(containing('* link to node 2 is up')),
      two.line(containing('* link to node 1 is up')),
    ])
    await writeFile(config, '{')
    expect(await one.line(containing('! discovery: '))).toContain('is not JSON')
    await writeFile(config, '{"peers":[{"pid":1,"endpiont":"ipc://a"}]}')
    const problems = await one.line(containing('2 problems: '))
    expect(problems).toMatch(/2 problems: peers\[0].endpoint: .*; peers\[0].endpiont: /)
  })

  it('refuses a source that is none', async () => {
    const { code, err } = await command('up', '--pid', '1', '--discover', 'orders')
    expect([code, err]).toEqual([2, expect.stringContaining('Expected dns:<name>:<port>')])
  })

  it('ends where it cannot follow a source', async () => {
    const source = ['--discover', 'dns:orders.invalid:99999']
    const { code, err } = await command('up', config, '1', ...source, '--metrics', '127.0.0.1:0')
    expect([code, err]).toEqual([1, expect.stringContaining('port')])
  })

  it('asks for the secret of the cluster where a node with a key has a seed', () => {
    const seed = { isSeed: true, createSource: () => EMPTY }
    const options = { discover: [seed], key: 'node.key' }
    expect(() => checkSecrets(options, {})).toThrow('pass --secret')
    const variable = { RX_CLUSTER_SECRET_FILE: 'orders.secret' }
    expect(() => checkSecrets(options, variable)).toThrow('pass --secret')
    const emptyOne = { RX_CLUSTER_KEY_FILE: 'node.key', RX_CLUSTER_SECRET_FILE: '' }
    expect(() => checkSecrets({ discover: [seed] }, emptyOne)).toThrow('pass --secret')
    expect(() => checkSecrets({ discover: [seed] }, variable)).not.toThrow()
    expect(() => checkSecrets({ ...options, secret: 'orders.secret' }, {})).not.toThrow()
    expect(() => checkSecrets({ key: 'node.key' }, {})).not.toThrow()
  })

  const endpoint = 'ipc://a'
  it.each<[string | undefined, number | undefined, DiscoveryOptions, string]>([
    [undefined, undefined, {}, "the node's pid is missing"],
    ['c.json', 1, { pid: 2 }, 'the pid was given twice'],
    [undefined, undefined, { pid: 1 }, 'pass a config file, or pass --endpoint'],
    ['c.json', 1, { endpoint }, 'cannot be used with a config file'],
    [undefined, undefined, { pid: 1, endpoint, watch: true }, '--watch needs a config file'],
  ])('refuses %s %s with %o, and says what to do', (path, pid, options, text) => {
    expect(() => nodeOf(path, pid, options)).toThrow(text)
    expect(nodeOf(undefined, undefined, { pid: 3, endpoint }).config).toMatchObject({ endpoint })
  })
})

describe('a line that is too long', () => {
  beforeEach(() => writeFile(config, JSON.stringify({ ...ipcConfig(nodes.path, 2), maxMessageBytes: 100_000, maxMessageValues: 1_000 })))

  it.each([
    ['plain', [], 'hello'],
    ['JSON', ['--json'], '{"pid":2,"msg":"hello"}'],
  ])('is refused in the %s format before it ends, and the next line is sent', async (_, flags, next) => {
    const [one, two] = [up('1', ...flags), up('2')]
    one.child.stdin!.write('x'.repeat(1_000_000))
    expect((await one.line(containing('line 1: longer than'))).length).toBeLessThan(200)
    one.writeLine(`\n${next}`)
    expect(await two.line(containing('1: '))).toBe('1: hello')
  })

  it.each([
    ['plain', [], `@2 ${'x'.repeat(100_010)}`],
    ['JSON', ['--json'], JSON.stringify({ pid: 2, msg: 'x'.repeat(200_000) })],
  ])('for its message is not printed again in the %s format', async (_, flags, line) => {
    const one = up('1', ...flags)
    one.writeLine(line)
    expect((await one.line(containing('maxMessageBytes'))).length).toBeLessThan(500)
  })

  it('does not include a JSON line whose escapes make a fitting message long', async () => {
    const [one, two] = [up('1', '--json'), up('2', '--json')]
    const msg = '\u0001'.repeat(99_000)
    one.writeLine(JSON.stringify({ pid: 2, msg }))
    expect(JSON.parse(await two.line(containing('"envelope"'))).msg).toBe(msg)
  })
})
