/** The contract of transports, with ZeroMQ over every kind of address. */
import { join } from 'node:path'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { keyedTransport } from '../keyed-transport.ts'
import { keysContract } from '../keys-contract.ts'
import { transportContract } from '../contract.ts'
import type { Transport } from '../../../../src/common/ports/transport.ts'
import { memoryTransport } from '../../../../src/node/transports/memory/memory-transport.ts'
import { zmqOnDemand } from '../../../../src/node/transports/net/on-demand.ts'
import { zmqTransport } from '../../../../src/node/transports/zmq/zmq-transport.ts'

const directory = tempFolder()
let names = 0

// As in `createNode`, which has loaded the addon before it binds any other endpoint.
const inproc = memoryTransport({ microtask: (task) => void setImmediate(task) })
const shared = zmqOnDemand(inproc, async () => zmqTransport())
await shared.load()
const onDemand = (): Transport => shared.transport

function hardened(inner: Transport): Transport {
  const hardening = { maxConnectionsPerAddress: 1_000 }
  return {
    ...inner,
    bind: (at, options, handler) => inner.bind(at, { ...options, hardening }, handler),
    connect: (to, options, handler) => inner.connect(to, { ...options, hardening }, handler),
  }
}

transportContract(
  'zmq over tcp',
  () => zmqTransport(),
  () => 'tcp://127.0.0.1:0',
)
transportContract(
  'zmq over tcp, with keys',
  () => keyedTransport(zmqTransport()),
  () => 'tcp://127.0.0.1:0',
)
keysContract(
  'zmq over tcp',
  () => zmqTransport({ handshakeMs: 300 }),
  () => 'tcp://127.0.0.1:0',
)
transportContract(
  'zmq over tcp, hardened, with keys',
  () => keyedTransport(hardened(zmqTransport())),
  () => 'tcp://127.0.0.1:0',
)
keysContract(
  'zmq over tcp, hardened',
  () => hardened(zmqTransport()),
  () => 'tcp://127.0.0.1:0',
)
transportContract('zmq over inproc', onDemand, () => `inproc://node-${names++}`)
keysContract('zmq over inproc', onDemand, () => `inproc://node-${names++}`)
if (process.platform !== 'win32') {
  const path = (): string => join(directory, `${names++}.sock`)
  transportContract(
    'zmq over ipc',
    () => zmqTransport(),
    () => `ipc://${path()}`,
  )
  transportContract(
    'zmq over ipc, hardened',
    () => hardened(zmqTransport()),
    () => `ipc://${path()}`,
  )
  keysContract(
    'zmq over ipc',
    () => zmqTransport(),
    () => `ipc://${path()}`,
  )
}

