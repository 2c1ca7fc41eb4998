/** Three clustered NATS servers, each on its own host, with TLS and one user for all instances. */
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { loopbackCertificate } from '../../harness/certificates.js'
import { startNats } from '../../harness/nats.js'

const ROUTE_PORT = 6_222
/** The server accepts no shorter duration. It ends earlier, once it has closed its last client. */
const LAME_DUCK = { lame_duck_grace_period: '2s', lame_duck_duration: '30s' }

export class NatsServers {
  /** @type {import('../hosts/network.js').Host[]} */
  hosts = []
  /** @type {Awaited<ReturnType<typeof startNats>>[]} */
  #servers = []

  /**
   * @param {import('../hosts/network.js').Network} network
   * @param {string} directory holds the certificates and the password
   * @param {string} cluster
   * @returns {Promise<object>} the option `nats` of `joinCluster`
   */
  async open(network, directory, cluster) {
    const hosts = [1, 2, 3].map((number) => network.add(`nats-${number}`))
    this.hosts = hosts
    const addresses = hosts.map(({ address }) => address)
    const { caFile, certFile, keyFile } = await loopbackCertificate(join(directory, 'tls'), addresses)
    const password = randomUUID()
    const passwordFile = join(directory, 'password')
    writeFileSync(passwordFile, password, { mode: 0o600 })

    const tls = { ca_file: caFile, cert_file: certFile, key_file: keyFile }
    const subjects = [`rxc.${cluster}.>`]
    const users = [{ user: cluster, password, permissions: { publish: subjects, subscribe: subjects } }]
    const routes = addresses.map((address) => `nats://${address}:${ROUTE_PORT}`)
    for (const host of hosts) {
      const routing = { name: 'week', listen: `${host.address}:${ROUTE_PORT}`, routes, tls }
      const settings = JSON.stringify({ ...LAME_DUCK, tls, authorization: { users }, cluster: routing }, null, 1)
      this.#servers.push(await startNats(settings, { host: host.address, through: network.through(host) }))
    }
    const servers = this.#servers.map(({ url }) => url.replace('nats:', 'tls:'))
    return { servers, caFile, user: cluster, passwordFile }
  }

  /** Restarts one after another in lame-duck mode, in which a server closes its clients one by one. */
  async restartInTurn() {
    for (const server of this.#servers) {
      await server.kill('SIGUSR2')
      await server.start()
    }
  }

  /** Kills all, and starts them again. @param {number} ms */
  async outage(ms) {
    await Promise.all(this.#servers.map((server) => server.kill()))
    await sleep(ms)
    await Promise.all(this.#servers.map((server) => server.start()))
  }

  close() {
    for (const server of this.#servers) server.close()
  }
}
