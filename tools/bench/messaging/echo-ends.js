/**
 * Both ends of every contender of the latency and pipelined benchmarks. One end sends requests, and
 * checks the sequence numbers of the replies. The other replies with the object that it decoded.
 */
import { messageOf, openDealer, openMoleculer, openNats, openRouter, openRxCluster } from '../runner/contenders.js'
import { connectFramed, listenFramed } from './framed.js'
import { freePorts } from '../../harness/ports.js'
import { promisify } from 'node:util'

export const ends = {
  /**
   * From an outbox to an inbox, and back the same way. Both directions are checked, acknowledged,
   * and delivered once and in order.
   */
  'rx-cluster outbox': {
    far: async (world) => {
      const { node, ...rest } = await openRxCluster(2, world)
      node.inbox.subscribe(({ pid, msg }) => node.outbox.next({ pid, msg }))
      return rest
    },
    near: async (world) => {
      const { node, ...rest } = await openRxCluster(1, world)
      let onReply
      node.inbox.subscribe(({ msg }) => onReply(msg))
      const send = (msg) =>
        new Promise((resolve) => {
          onReply = resolve
          node.outbox.next({ pid: 2, msg })
        })
      return { ...rest, pingPong: pingPong(send) }
    },
  },

  /**
   * zeromq.js without a library: JSON, async iterators at both ends. Nothing is acknowledged; a
   * lost message would block the run.
   */
  'raw zeromq': {
    far: async (world) => {
      const { socket, ...rest } = await openRouter({}, world)
      void (async () => {
        for await (const [from, body] of socket)
          await socket.send([from, JSON.stringify(JSON.parse(body.toString()))])
      })()
      return rest
    },
    near: async (world) => {
      const { socket, ...rest } = await openDealer({}, world)
      const replies = socket[Symbol.asyncIterator]()
      const send = async (message) => {
        await socket.send(JSON.stringify(message))
        const { value } = await replies.next()
        return JSON.parse(value[0].toString())
      }
      return { ...rest, pingPong: pingPong(send) }
    },
  },

  /**
   * `request` with a timeout, and `replyWith`. Requests and replies are acknowledged, and delivered
   * once and in order.
   */
  'rx-cluster': {
    far: async (world) => {
      const { node, ...rest } = await openRxCluster(2, world)
      const { replyWith } = (await import('../runner/adapters.js')).library
      node.inbox.pipe(replyWith(node, ({ msg }) => [msg])).subscribe()
      return rest
    },
    near: async (world) => {
      const { node, ...rest } = await openRxCluster(1, world)
      const { library, rxjs } = await import('../runner/adapters.js')
      const { request } = library
      const { firstValueFrom } = rxjs
      const send = async (msg) => (await firstValueFrom(request(node, { pid: 2, msg }))).msg
      return { ...rest, pingPong: pingPong(send), requestAll: inParallel(send) }
    },
  },

  /** `broker.call` of Moleculer to an action of the other node. */
  moleculer: {
    far: async () => {
      const service = { name: 'bench', actions: { echo: (ctx) => ctx.params } }
      return openMoleculer('far', { services: [service] })
    },
    near: async () => {
      let opened
      const connect = async (address) => {
        opened = await openMoleculer('near', { known: { far: address } })
        await opened.broker.waitForServices('bench')
      }
      const requestAll = inParallel((message) => opened.broker.call('bench.echo', message))
      return { connect, requestAll, close: () => opened.close() }
    },
  },

  /**
   * Request and reply of nats.js, JSON, with a timeout. Every message passes through the server.
   */
  'nats.js': {
    far: async (world) => {
      const { connection, close } = await openNats(world)
      connection.subscribe('bench', {
        callback: (_, message) => message.respond(JSON.stringify(message.json())),
      })
      await connection.flush()
      return { close }
    },
    near: async (world) => {
      const { connection, close } = await openNats(world)
      const send = async (message) =>
        (await connection.request('bench', JSON.stringify(message))).json()
      return { pingPong: pingPong(send), requestAll: inParallel(send), close }
    },
  },

  /** The TCP transport of NestJS, without controllers. It has no timeouts. */
  nest: {
    far: async () => {
      const { ServerTCP } = await import('@nestjs/microservices')
      const [port] = await freePorts(1)
      const server = new ServerTCP({ host: '127.0.0.1', port })
      server.addHandler('echo', async (message) => message)
      await promisify(server.listen).call(server)
      return { address: port, close: () => void server.close() }
    },
    near: async () => {
      const { ClientTCP } = await import('@nestjs/microservices')
      const { firstValueFrom } = await import('rxjs')
      let client
      return {
        connect: (port) => void (client = new ClientTCP({ host: '127.0.0.1', port })),
        requestAll: inParallel((message) => firstValueFrom(client.send('echo', message))),
        close: () => client.close(),
      }
    },
  },

  /**
   * The upper limit in JavaScript: a TCP socket; all requests or replies of one turn are one batch.
   * There are no timeouts.
   */
  'node net': {
    far: () => listenFramed((send) => (batch) => void send(batch)),
    near: async () => {
      const pending = new Map()
      let socket
      let batch = []
      const onBatch = (replies) => {
        for (const reply of replies) {
          const onReply = pending.get(reply.sequence)
          pending.delete(reply.sequence)
          onReply(reply)
        }
      }
      const flush = () => {
        void socket.send(batch)
        batch = []
      }
      const requestAll = inParallel((message) => {
        if (batch.push(message) === 1) setImmediate(flush)
        return new Promise((resolve) => pending.set(message.sequence, resolve))
      })
      const connect = async (port) => {
        socket = await connectFramed(port, onBatch)
      }
      return { connect, requestAll, close: () => socket.close() }
    },
  },
}

/**
 * Sends requests one after the other and checks the replies. @returns percentiles in microseconds
 */
function pingPong(send) {
  return async (exchanges) => {
    const times = new Float64Array(exchanges)
    for (let sequence = 0; sequence < exchanges; sequence++) {
      const startMs = performance.now()
      const reply = await send(messageOf(sequence))
      times[sequence] = (performance.now() - startMs) * 1_000
      check(sequence, reply)
    }
    times.sort()
    const percentile = (percent) => times[Math.floor((exchanges * percent) / 100)]
    return { p50: percentile(50), p99: percentile(99) }
  }
}

/** Runs `inFlight` requesters in parallel; each sends its next request after the reply. */
function inParallel(requestOne) {
  return async (requests, inFlight) => {
    let next = 0
    const requester = async () => {
      while (next < requests) {
        const sequence = next++
        check(sequence, await requestOne(messageOf(sequence)))
      }
    }
    await Promise.all(Array.from({ length: inFlight }, requester))
  }
}

function check(sequence, reply) {
  if (reply.sequence !== sequence)
    throw new Error(`request ${sequence} got the reply to ${reply.sequence}`)
}
