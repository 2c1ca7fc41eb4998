/** The name server of the instances of `visible`. */
import { serveCommands, settings } from '../../harness/child-commands.js'
import { NameServer } from '../../harness/name-server.js'

const { host, ...records } = settings
const server = new NameServer()
server.addresses = new Map(Object.entries(records))
await server.start(host, 53)
serveCommands({})
