/** Makes a process ask the name server at NAME_SERVER, also for the hosts that it connects to. */
import dns from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'

dns.setServers([process.env.NAME_SERVER])
dns.promises.lookup = async (host) => {
  const addresses = await dns.promises.resolve4(host)
  return addresses.map((address) => ({ address, family: 4 }))
}
syncBuiltinESMExports()
