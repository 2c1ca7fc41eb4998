/** Describes a program's commands and options for the completion scripts. */
import type { Argument, Command, Option } from 'commander'

/** The kind of a value: a path, one of a list of choices, or anything else. */
export type ValueKind = 'path' | 'other' | readonly string[]

/** An option, with its short and long flags. */
export interface OptionEntry {
  readonly flags: readonly string[]
  readonly about: string
  /** Undefined for an option without a value. */
  readonly value?: ValueKind
}

/** A command, which may have subcommands. */
export interface CommandEntry {
  /** The full command name, such as `rx-cluster store get`. */
  readonly words: string
  readonly about: string
  readonly commands: readonly CommandEntry[]
  readonly options: readonly OptionEntry[]
  readonly arguments: readonly ValueKind[]
}

/** The placeholder names that stand for paths, such as `file` in `--key <file>`. */
const PATHS = new Set(['config', 'recording', 'file', 'dir'])

/** Reads a program's visible commands and options, including help and version. */
export function commandTree(command: Command, parent = ''): CommandEntry {
  const words = `${parent} ${command.name()}`.trim()
  const help = command.createHelp()
  const visible = help.visibleCommands(command)
  const topics = visible.map((one) => one.name()).filter((name) => name !== 'help')
  return {
    words,
    about: command.description(),
    commands: visible.map((one) => {
      const entry = commandTree(one, words)
      return one.name() === 'help' ? { ...entry, arguments: [topics] } : entry
    }),
    options: help.visibleOptions(command).map(optionEntry),
    arguments: command.registeredArguments.map((one) => kindOf(one, one.name())),
  }
}

/** Returns a command and all its subcommands, recursively. */
export function allCommands(entry: CommandEntry): readonly CommandEntry[] {
  return [entry, ...entry.commands.flatMap(allCommands)]
}

/** Returns the completions for a command's arguments: subcommands and choices. */
export function wordsOf({ commands, arguments: values }: CommandEntry): readonly string[] {
  const names = commands.map(({ words }) => words.slice(words.lastIndexOf(' ') + 1))
  return [...names, ...values.flatMap((value) => (typeof value === 'string' ? [] : value))]
}

function optionEntry(option: Option): OptionEntry {
  const flags = [option.short, option.long].filter((flag) => flag !== undefined && flag !== null)
  const placeholder = /[<[]([\w-]+)/.exec(option.flags)?.[1]
  const about = option.description
  return placeholder === undefined
    ? { flags, about }
    : { flags, about, value: kindOf(option, placeholder) }
}

function kindOf({ argChoices }: Option | Argument, placeholder: string): ValueKind {
  return argChoices ?? (PATHS.has(placeholder) ? 'path' : 'other')
}
