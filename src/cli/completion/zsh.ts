/** Completion for zsh. */
import { type CommandEntry, allCommands, wordsOf } from './command-tree.ts'

/** Returns a script that completes the commands and options of a program. */
export function zshCompletion(program: CommandEntry): string {
  const { words: name } = program
  const commands = allCommands(program)
  const below = commands.slice(1).map(({ words }) => `'${words}'`)
  const aboutOf = new Map(commands.map(({ words, about }) => [words, about]))
  const valuesOf = (isPath: boolean): string =>
    commands
      .flatMap(({ words, options }) =>
        options.flatMap(({ flags, value }) =>
          value === undefined || (value === 'path') !== isPath
            ? []
            : flags.map((flag) => `'${words} ${flag}'`),
        ),
      )
      .join('|')
  const cases = commands.map((command) => {
    const words = wordsOf(command).map((word) =>
      described(word, aboutOf.get(`${command.words} ${word}`)),
    )
    const options = command.options.flatMap(({ flags, about }) =>
      flags.map((flag) => described(flag, about)),
    )
    return [
      `    ('${command.words}')`,
      `      choices=(${words.join(' ')})`,
      `      options=(${options.join(' ')}) ;;`,
    ].join('\n')
  })
  return `# To complete ${name} in zsh, after compinit: eval "$(${name} completion zsh)"
_rx_cluster() {
  local at='${name}' word
  local -a choices options
  for word in \${words[2,CURRENT-1]}; do
    case "$at $word" in
      (${below.join('|')}) at="$at $word" ;;
    esac
  done
  local option=\${words[CURRENT-1]}
  if [[ \${words[CURRENT]} == --*=* ]]; then
    option=\${words[CURRENT]%%=*}
    compset -P 1 '*='
  fi
  case "$at $option" in
    (${valuesOf(true)}) _files; return ;;
    (${valuesOf(false)}) _message value; return ;;
  esac
  case "$at" in
${cases.join('\n')}
  esac
  if [[ \${words[CURRENT]} == -* ]]; then _describe -o option options
  elif (( $#choices )); then _describe command choices
  else _files
  fi
}
compdef _rx_cluster ${name}`
}

/** Formats a word and its description for zsh's `_describe`. */
function described(word: string, about = ''): string {
  const text = about === '' ? word : `${word}:${about}`
  return `'${text.replaceAll("'", "'\\''")}'`
}
