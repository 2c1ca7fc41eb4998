/** Makes a sample that names only a port listen at HOST, and not at every address of the machine. */
import { Server } from 'node:http'

const { listen } = Server.prototype
/** @param {unknown[]} args */
Server.prototype.listen = function (...args) {
  const isOnlyPort = args.length === 1 && typeof args[0] !== 'object'
  return listen.apply(this, isOnlyPort ? [args[0], process.env.HOST] : args)
}
