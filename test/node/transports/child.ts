/** Runs the ZeroMQ transport or other files of `src` in child processes, to observe how they end. */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { join } from 'node:path'
import { symlinkSync, writeFileSync } from 'node:fs'
import { Program } from '../../../tools/harness/program.js'
import { removeFolders, tempFolder } from '../../../tools/harness/temp-folder.js'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

/** A running process. */
export interface Child {
  readonly process: Program['child']
  nextLine(): Promise<string>
  readonly ended: Promise<{ code: number | null; signal: string | null; output: string }>
}

/** Compiled files, in a directory of their own. */
export interface Compiled {
  /**
   * Starts a program; `PREAMBLE` declares what is in its scope.
   *
   * @param shellPrefix shell commands before the program
   */
  run(program: string, shellPrefix?: string): Child
  remove(): void
}

/**
 * Compiles the transport, or another file with all that it imports.
 *
 * @param preamble stands before each program
 */
export function compile(entry = 'node/transports/zmq/zmq-transport.ts', preamble = PREAMBLE): Compiled {
  const directory = tempFolder()
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc')
  const source = join(ROOT, 'src', entry)
  const pathOptions = ['--outDir', directory, '--rootDir', join(ROOT, 'src'), '--types', 'node']
  const typeOptions = ['--typeRoots', join(ROOT, 'node_modules/@types'), '--skipLibCheck']
  const moduleOptions = [
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--rewriteRelativeImportExtensions',
  ]
  const options = ['--ignoreConfig', '--noCheck', ...pathOptions, ...typeOptions, ...moduleOptions]
  execFileSync(process.execPath, [compiler, source, ...options])
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'), 'junction')
  let programs = 0
  return {
    run: (program, shellPrefix = '') => {
      const file = join(directory, `program-${programs++}.js`)
      writeFileSync(file, preamble + program)
      const command = `${shellPrefix} exec "${process.execPath}" --expose-gc "${file}"`
      const running = new Program(['sh', '-c', command], { stdio: ['ignore', 'pipe', 'pipe'] })
      const ended = running.ended.then(({ code, signal }) => ({ code, signal, output: running.output }))
      return { process: running.child, nextLine: () => running.nextLine(), ended }
    },
    remove: () => removeFolders([directory]),
  }
}

const PREAMBLE = `
import { zmqTransport } from './node/transports/zmq/zmq-transport.js'
const transport = zmqTransport()
const limits = { maxPartBytes: 1024 }
const print = (line) => process.stdout.write(line + '\\n')
const bindingHandler = { bound() {}, failed() {}, frame() {}, disconnected() {}, closed() {} }
const connectionHandler = { opened() {}, frame() {}, closed() {} }
`
