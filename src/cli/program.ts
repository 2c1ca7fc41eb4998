/** The commands of the program `rx-cluster`, and the exit code for each error. */
import { Command, CommanderError } from 'commander'
import { UsageError, describeError, exitCodeOf } from './errors.ts'
import { EXIT } from './exit-codes.ts'
import { hideSecrets } from '../common/base/secret-text.ts'
import { paintLines } from './colors.ts'
import { readFileSync } from 'node:fs'
import { escapeLines } from '../common/base/escape-text.ts'

/** The commands, in help order. They load lazily, because loading all takes 0.5 s. */
const COMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  demo: async () => (await import('./demo/demo.ts')).demoCommand(),
  init: async () => (await import('./init.ts')).initCommand(),
  up: async () => (await import('./up.ts')).upCommand(),
  check: async () => (await import('./check.ts')).checkCommand(),
  keygen: async () => (await import('./keygen.ts')).keygenCommand(),
  store: async () => (await import('./store.ts')).storeCommand(),
  dashboard: async () => (await import('./dashboard.ts')).dashboardCommand(),
  show: async () => (await import('./show.ts')).showCommand(),
  completion: async () => (await import('./completion.ts')).completionCommand(),
}
const VERSION_FLAGS = ['-V', '--version']

/** Prints commander's help texts and usage errors. */
const OUTPUT = {
  writeOut: (text: string) => void process.stdout.write(paintLines(text, process.stdout)),
  // Hide secrets, because commander echoes invalid arguments, which may be misplaced secrets.
  writeErr: (text: string) =>
    void process.stderr.write(paintLines(escapeLines(hideSecrets(text)), process.stderr)),
}

/** Runs a command line. @returns the exit code of a failure; a command may set another one */
export async function runProgram(args: readonly string[]): Promise<number | undefined> {
  try {
    checkEncoding(args)
    const program = await createProgram(args[0])
    if (args.length > 0) await program.parseAsync(args, { from: 'user' })
    else program.outputHelp({ error: true })
    return args.length > 0 ? undefined : EXIT.usage
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage
    OUTPUT.writeErr(`${describeError(error)}\n`)
    return exitCodeOf(error)
  }
}

/** Creates the program with only what its first argument needs, or whole if that is unknown. */
export async function createProgram(name = ''): Promise<Command> {
  const isOne = Object.hasOwn(COMMANDS, name) || VERSION_FLAGS.includes(name)
  const program = new Command('rx-cluster')
    .description('Reliable messaging between processes as RxJS streams, over ZeroMQ, TLS or NATS.')
    .version(packageVersion(), VERSION_FLAGS.join(', '), 'print the version')
    .configureOutput(OUTPUT)
    .exitOverride()
    .showHelpAfterError('(rx-cluster --help lists the commands)')
  for (const one of isOne ? [name] : Object.keys(COMMANDS)) {
    const command = await COMMANDS[one]?.()
    if (command !== undefined) program.addCommand(command)
  }
  for (const command of program.commands) setUp(command, program.name())
  return program
}

function setUp(command: Command, parent: string): void {
  const name = `${parent} ${command.name()}`
  command
    .exitOverride()
    .configureOutput(OUTPUT)
    .showHelpAfterError(`(${name} --help shows its usage)`)
  for (const one of command.commands) setUp(one, name)
}

function packageVersion(): string {
  const file = new URL('../../package.json', import.meta.url)
  return (JSON.parse(readFileSync(file, 'utf8')) as { version: string }).version
}

/** Rejects an argument that contains U+FFFD, which Node.js puts in place of invalid UTF-8. */
function checkEncoding(args: readonly string[]): void {
  const index = args.findIndex((text) => text.includes('\uFFFD'))
  if (index < 0) return
  throw new UsageError(
    `argument ${index + 1} is not UTF-8 text, or contains U+FFFD: convert it to UTF-8`,
  )
}
