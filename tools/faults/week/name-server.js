// @ts-check
/** The name server of the namespaces. */
import { serveCommands, settings } from '../../harness/child-commands.js'
import { NameServer } from '../../harness/name-server.js'

const server = new NameServer()
serveCommands(
  { list: (addresses) => void server.addresses.set(settings.name, addresses) },
  await server.start(settings.address),
)
