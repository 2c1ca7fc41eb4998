/** Completion for fish. */
import { type CommandEntry, type OptionEntry, allCommands, wordsOf } from './command-tree.ts'

/** Returns a script that completes the commands and options of a program. */
export function fishCompletion(program: CommandEntry): string {
  const { words: name } = program
  const commands = allCommands(program)
  const below = commands.slice(1).map(({ words }) => quoted(words))
  const aboutOf = new Map(commands.map(({ words, about }) => [words, about]))
  const lines = commands.flatMap((command) => {
    const { words: at, options } = command
    const complete = `complete -c ${name} -n ${quoted(`test "$(__rx_cluster_at)" = "${at}"`)}`
    const words = wordsOf(command).map((word) => {
      const about = aboutOf.get(`${at} ${word}`) ?? ''
      return `${complete} -f -a ${word}${about === '' ? '' : ` -d ${quoted(about)}`}`
    })
    return [...words, ...options.map((option) => `${complete} ${optionText(option)}`)]
  })
  return `# To complete ${name} in fish: ${name} completion fish | source
function __rx_cluster_at
  set -l at ${name}
  for word in (commandline -opc)[2..]
    switch "$at $word"
      case ${below.join(' ')}
        set at "$at $word"
    end
  end
  echo $at
end
${lines.join('\n')}`
}

function optionText({ flags, about, value }: OptionEntry): string {
  const names = flags.map((flag) =>
    flag.startsWith('--') ? `-l ${flag.slice(2)}` : `-s ${flag.slice(1)}`,
  )
  const files = value === 'path' ? ['-r -F'] : ['-x']
  return [...names, ...(value === undefined ? [] : files), `-d ${quoted(about)}`].join(' ')
}

function quoted(text: string): string {
  return `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`
}
