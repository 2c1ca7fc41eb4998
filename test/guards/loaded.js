/** Imports a file, and prints the scripts and native addons that this has loaded, as JSON. */
import { Session } from 'node:inspector'
import { pathToFileURL } from 'node:url'

const loaded = []
const { dlopen } = process
process.dlopen = (module, file, ...rest) => {
  loaded.push(file)
  return dlopen.call(process, module, file, ...rest)
}
await import(pathToFileURL(process.argv[2]).href)
const session = new Session()
session.connect()
session.on('Debugger.scriptParsed', ({ params }) => loaded.push(params.url))
session.post('Debugger.enable')
console.log(JSON.stringify(loaded))
