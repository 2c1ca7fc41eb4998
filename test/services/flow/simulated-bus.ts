/** Gives simulated nodes a bus. It runs over their own network, so every fault affects it too. */
import { asyncScheduler, interval } from 'rxjs'
import { onTestFinished } from 'vitest'
import { LinkPool } from '../../../src/node/links/link-pool.ts'
import type { Bus, BusHandler } from '../../../src/common/ports/bus.ts'
import type { Connection, Frame, Transport } from '../../../src/common/ports/transport.ts'
import { withRosters } from './simulated-roster.ts'

const OPTIONS = { maxPartBytes: 2 ** 20 }
const MAX_BYTES = 16_384
const DIAL_MS = 20
const ignore = () => undefined

/**
 * With `hasRoster`, the nodes follow each other by heartbeats, as those of `joinCluster({ nats })` do.
 * Any partition stops the whole bus, unless `isOnHosts` routes it like the links between the nodes.
 *
 * A node dials another when it first has a message for it, so a frame on an open link can overtake
 * that message. NATS keeps their order, and so does `dialsEarly`, with which all nodes stay connected.
 */
export function withBus({
  hasRoster = false,
  isOnHosts = false,
  dialsEarly = false,
  onEnd = onTestFinished,
} = {}) {
  const endpointOf = (pid: number) => (isOnHosts ? `tcp://node-${pid}:4222` : `bus-${pid}`)
  const server = {
    published: [] as string[],
    drops: (_subject: string) => false,
    /** Whether new subscriptions get no answer. A node without a roster also sees it as `outage`. */
    isDown: false,
    subscriptions: new Map<number, Map<BusHandler, RegExp>>(),
    /** Confirms a node's subscriptions again, as after an outage. Call it as that node. */
    reconnect(pid: number) {
      for (const handler of [...(server.subscriptions.get(pid)?.keys() ?? [])]) handler.subscribed()
    },
  }
  const { of } = LinkPool
  onEnd(() => void (LinkPool.of = of))
  let newest: Transport
  LinkPool.of = (transport) => {
    let bus: Bus | undefined
    newest = Object.assign(transport, { bus: ({ pid }: { pid: number }) => (bus ??= busOf(transport, pid)) })
    return of(newest)
  }
  if (hasRoster) withRosters((node) => newest.bus!(node)!, onEnd)

  function busOf(transport: Transport, pid: number): Bus {
    const own = new Map<BusHandler, RegExp>()
    const lines = new Map<number, { connection: Connection; waiting: Frame[] | undefined }>()
    server.subscriptions.set(pid, own)
    const deliver = (_: unknown, [head, bytes]: Frame) => {
      const [from, subject] = Buffer.from(head!).toString().split(' ')
      for (const [handler, pattern] of own)
        if (pattern.test(subject!)) handler.message(Number(from), bytes!)
    }
    transport.bind(endpointOf(pid), OPTIONS, {
      frame: deliver,
      bound: ignore,
      failed: ignore,
      disconnected: ignore,
      closed: ignore,
    })
    const lineTo = (to: number) => {
      const opened = () => {
        for (const frame of line.waiting!) line.connection.send(frame)
        line.waiting = undefined
      }
      const handler = { opened, frame: ignore, closed: () => lines.delete(to) }
      const line = lines.get(to) ?? {
        connection: transport.connect(endpointOf(to), OPTIONS, handler),
        waiting: [],
      }
      lines.set(to, line)
      return line
    }
    const dialAll = () => [...server.subscriptions.keys()].forEach(lineTo)
    if (dialsEarly) interval(DIAL_MS).subscribe(dialAll)
    return {
      maxBytes: MAX_BYTES,
      get outage() {
        return server.isDown && !hasRoster ? 'the server is down' : undefined
      },
      publish: (subject, bytes) => {
        if (bytes.length > MAX_BYTES || !/^[\w%.-]+$/.test(subject))
          throw new Error(`refused: ${subject}`)
        server.published.push(subject)
        if (server.drops(subject)) return undefined
        for (const [to, patterns] of server.subscriptions) {
          if (![...patterns.values()].some((pattern) => pattern.test(subject))) continue
          const { connection, waiting } = lineTo(to)
          const frame = [Buffer.from(`${pid} ${subject}`), Buffer.from(bytes)]
          if (waiting === undefined) connection.send(frame)
          // A dial to a paused process that then crashes is never answered.
          else if (waiting.push(frame) > 20) connection.close(0)
        }
        return undefined
      },
      subscribe: (pattern, handler) => {
        own.set(
          handler,
          new RegExp(
            `^${pattern.replaceAll('.', '\\.').replaceAll('*', '[^.]+').replace('>', '.+')}$`,
          ),
        )
        asyncScheduler.schedule(() => own.has(handler) && !server.isDown && handler.subscribed(), 1)
        return () => void own.delete(handler)
      },
    }
  }
  return server
}
