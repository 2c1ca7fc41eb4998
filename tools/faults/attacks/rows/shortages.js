/** Attacks while the victim has few descriptors, or is closing. */
import { connect } from 'node:net'
import { OTHER_ADDRESS } from '../zmtp.js'
import { encodeFrame } from '../../../../dist/protocol/wire/encode-frame.js'

const CONNECTIONS = 400
/** Many times what the victim can hold. */
const CONNECTIONS_MANY = 3_000

async function connections(attacker, count) {
  const open = new Set()
  while (!attacker.over) {
    while (open.size < count) {
      const { port } = attacker.settings
      const socket = connect({ port, host: '127.0.0.1', localAddress: OTHER_ADDRESS })
      open.add(socket)
      attacker.count('opened')
      socket.on('error', () => undefined)
      socket.on('close', () => open.delete(socket))
      // The end of a connection is only noticed where it is read.
      socket.resume()
    }
    await attacker.wait(5)
  }
  for (const socket of open) socket.destroy()
}

async function pings(attacker) {
  const { link } = await attacker.session()
  for (let token = 0; !attacker.over && !link.closed; token++) {
    attacker.count('frames')
    await link.send([encodeFrame({ type: 'ping', token, requestsReports: true })])
  }
}

async function data(attacker) {
  const { link, session } = await attacker.session()
  while (!attacker.over && !link.closed) {
    attacker.count('frames')
    await session.send({ forged: true, text: 'x'.repeat(1_000) })
  }
}

/** When the victim ends, the attack is over, too. */
const ENDING_SECONDS_MAX = 10

const FLOODS = { pings, data, connections: (attacker) => connections(attacker, 50) }
const ENDING = ['close', 'SIGTERM', 'SIGINT'].flatMap((ends) =>
  Object.entries(FLOODS).map(([what, run]) => [ends, what, run]),
)

export const SHORTAGES = [
  {
    name: 'descriptors',
    letter: 'i',
    descriptors: 128,
    roles: ['outsider'],
    about: `${CONNECTIONS} connections to a victim of 128 descriptors`,
    run: (attacker) => connections(attacker, CONNECTIONS),
  },
  {
    name: 'descriptors-flaps',
    letter: 'i',
    descriptors: 256,
    talks: true,
    about: 'a listener that comes and goes, for a victim of 256 descriptors',
    run: async (attacker) => {
      await attacker.listen()
      attacker.count('flaps')
      await attacker.wait(20)
    },
  },
  {
    name: 'descriptors-restart',
    letter: 'i',
    descriptors: 256,
    restarts: true,
    roles: ['outsider'],
    about: `${CONNECTIONS_MANY} connections to a victim of 256 descriptors, while a peer restarts`,
    run: (attacker) => connections(attacker, CONNECTIONS_MANY),
  },
  ...ENDING.map(([ends, what, run]) => ({
    name: `${ends.toLowerCase()}-under-${what}`,
    letter: 'j',
    ends,
    secondsMax: ENDING_SECONDS_MAX,
    roles: [what === 'connections' ? 'outsider' : 'member'],
    about: `${ends === 'close' ? 'close()' : ends} while there is a flood of ${what}`,
    run,
  })),
]
