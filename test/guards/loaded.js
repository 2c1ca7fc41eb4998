/** Imports a file, and prints the scripts and native addons that this has loaded, as JSON. */
import { Session } from 'node:inspector'
import { pathToFileURL } from 'node:url'

const loaded = []
const { dlopen } = process
process.dlopen = (module, file, ...rest) => {
  loaded.push(file)
  return dlopen.call(process, module, file, ...rest)
}
// A program takes the further arguments as its own.
const [file] = process.argv.splice(2, 1)
await import(pathToFileURL(file).href)
const session = new Session()
session.connect()
session.on('Debugger.scriptParsed', ({ params }) => loaded.push(params.url))
session.post('Debugger.enable')
console.log(JSON.stringify(loaded))
