/** The commands and options of a program, as the scripts of all shells need them. */
import type { Argument, Command, Option } from 'commander'

/** What a value is: a path, which the shell completes, one of some words, or anything else. */
export type ValueKind = 'path' | 'other' | readonly string[]

/** An option, with every way to write it. */
export interface OptionEntry {
  readonly flags: readonly string[]
  readonly about: string
  /** Undefined for an option without a value. */
  readonly value?: ValueKind
}

/** A command, which may have commands of its own. */
export interface CommandEntry {
  /** The words that lead to it: `rx-cluster store get`. */
  readonly words: string
  readonly about: string
  readonly commands: readonly CommandEntry[]
  readonly options: readonly OptionEntry[]
  readonly arguments: readonly ValueKind[]
}

/** Placeholders of values that are paths, as `--key <file>` names them. */
const PATHS = new Set(['config', 'recording', 'file', 'dir'])

/** Reads the visible commands and options of a program, with its helps and its version. */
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

/** Returns a command and all below it. */
export function allCommands(entry: CommandEntry): readonly CommandEntry[] {
  return [entry, ...entry.commands.flatMap(allCommands)]
}

/** Returns the words that a shell offers in place of the arguments of a command. */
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
