// @ts-check
/** The outside of the Socket.IO sample: its clients, and a worker that publishes. */
import { once } from 'node:events'
import { join } from 'node:path'
import { io } from 'socket.io-client'

const RECONNECT_MS = 200

/** @param {import('./fleet.js').Instance} instance */
function socketTo({ host, port }) {
  const options = { transports: ['websocket'], forceNew: true, reconnection: false }
  return io(`http://${host}:${port}`, options)
}

/**
 * @param {import('./fleet.js').Fleet} fleet
 * @param {string} folder
 * @returns {import('./scenario.js').Front}
 */
export function openSocketIoFront(fleet, folder) {
  const worker = fleet.start(join(folder, 'publisher.cjs'))
  let turn = 0
  return {
    close: async () => undefined,
    senderOf: () => worker,

    /** The sample listens while it joins, and until then its clients hear no other node. */
    async untilServing(instance) {
      await fleet.untilListening(instance)
      const socket = socketTo(instance)
      await once(/** @type {never} */ (socket), 'news')
      socket.close()
    },

    post({ program }, id) {
      program.child.stdin.write(`${id}\n`)
      return program.line((line) => line === `${id}`).then(Boolean, () => false)
    },

    connect(client) {
      /** @type {NodeJS.Timeout | undefined} */
      let reconnection
      let socket = connect()

      function connect() {
        const instance = /** @type {import('./fleet.js').Instance} */ (
          fleet.serving[turn++ % fleet.serving.length]
        )
        return socketTo(instance)
          .on('connect', () => client.opened(instance, Date.now()))
          .on('news', (id) => client.heard(id))
          .on('disconnect', onClosed)
          .on('connect_error', onClosed)
      }

      function onClosed() {
        client.closed(Date.now())
        if (client.leftMs < Infinity) return
        reconnection = setTimeout(() => (socket = connect()), RECONNECT_MS)
      }

      return () => {
        clearTimeout(reconnection)
        socket.close()
      }
    },
  }
}
