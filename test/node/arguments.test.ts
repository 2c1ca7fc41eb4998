/** Arguments of functions that no operator is: refused at the call, with INVALID_ARGUMENT. */
import { describe, expect, it } from 'vitest'
import { createNode } from '../../src/node/create-node.ts'
import { memoryTransport } from '../../src/node/transports/memory/memory-transport.ts'
import { openNode } from '../../src/node/open-node.ts'
import { reply } from '../../src/common/model/reply.ts'
import { systemEnvironment } from '../../src/common/runtime/system.ts'

const CONFIG = { peers: [{ pid: 1, endpoint: 'inproc://arguments' }] }
const transport = memoryTransport(systemEnvironment)
const invalid = (message: string): unknown =>
  expect.objectContaining({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(message) })

describe('a node', () => {
  it.each<[string, unknown, string]>([
    ['null', null, 'options: expected an object, got null'],
    ['a number', 5, 'options: expected an object, got 5'],
    ['an unusable transport', { transport: {} }, 'transport: expected a transport, got an object'],
    [
      'an unusable environment',
      { transport, environment: {} },
      'environment: expected an environment, got an object',
    ],
    [
      'an environment without a scheduler',
      { transport, environment: { ...systemEnvironment, scheduler: undefined } },
      'environment.scheduler: expected an RxJS scheduler, got nothing',
    ],
    [
      'wrong limits and a misspelt one',
      { transport, ttlMs: 'x', insecure: 1, bufsize: 5 },
      'ttlMs: expected an integer from 1 to 2147483647, got "x"; ' +
        'insecure: expected true or false, got 1; ' +
        'bufsize: unknown option, got 5 (did you mean bufSize?)',
    ],
    [
      'a misspelt secret',
      { transport, secretkey: 'x' },
      'secretkey: unknown option (did you mean secretKey?)',
    ],
  ])('refuses as options: %s', async (_name, options, message) => {
    await expect(createNode(CONFIG, 1, options as object)).rejects.toThrow(
      invalid(`createNode: ${message}`),
    )
    expect(() => openNode(CONFIG, 1, options as { transport: typeof transport })).toThrow(
      invalid(`openNode: ${message}`),
    )
  })

  it('refuses wrong options before it reads the config', async () => {
    const opened = createNode('/no/such/file', 1, { bufSize: 0 })
    await expect(opened).rejects.toThrow(invalid('createNode: bufSize: expected an integer from 1'))
  })

  it('refuses a probe in createNode, and files of secrets in openNode', async () => {
    const probe = { sent: () => 0, received: () => 0, dead: () => 0 }
    await expect(createNode(CONFIG, 1, { probe } as object)).rejects.toThrow(
      invalid('createNode: probe: unknown option'),
    )
    const options = { transport, probe: {}, secretKeyFile: '/k' }
    expect(() => openNode(CONFIG, 1, options as never)).toThrow(
      invalid('pass secretKey or clusterSecret, or use createNode; probe: expected a probe'),
    )
  })

  it('needs a transport in openNode', () => {
    expect(() => openNode(CONFIG, 1, {} as { transport: typeof transport })).toThrow(
      invalid('openNode: transport: expected a transport, got nothing'),
    )
  })
})

it('reply needs an envelope, and memoryTransport microtask', () => {
  expect(() => reply(undefined as never, 'yes')).toThrow(invalid('reply: envelope: expected an'))
  expect(() => memoryTransport({} as never)).toThrow(invalid('memoryTransport: options: expected'))
})
