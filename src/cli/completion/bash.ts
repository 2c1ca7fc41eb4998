/** Completion for bash, including version 3.2, which macOS ships. */
import { type CommandEntry, allCommands, wordsOf } from './command-tree.ts'

/** Returns a script that completes the commands and options of a program. */
export function bashCompletion(program: CommandEntry): string {
  const { words: name } = program
  const commands = allCommands(program)
  const below = commands.slice(1).map(({ words }) => `'${words}'`)
  const takingValue = commands.flatMap(({ words, options }) =>
    options.flatMap(({ flags, value }) =>
      value === undefined ? [] : flags.map((flag) => `'${words} ${flag}'`),
    ),
  )
  const cases = commands.map((command) => {
    const options = command.options.flatMap(({ flags }) => flags).join(' ')
    return `    '${command.words}') words='${wordsOf(command).join(' ')}' options='${options}' ;;`
  })
  return `# To complete ${name} in bash: eval "$(${name} completion bash)"
_rx_cluster() {
  local current=\${COMP_WORDS[COMP_CWORD]} at='${name}' word words options
  COMPREPLY=()
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$at $word" in
      ${below.join('|')}) at="$at $word" ;;
    esac
  done
  # Without a reply, readline completes paths.
  case "$at \${COMP_WORDS[COMP_CWORD-1]}" in
    ${takingValue.join('|')}) return ;;
  esac
  case "$at" in
${cases.join('\n')}
  esac
  if [[ $current == -* ]]; then words=$options; fi
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o default -F _rx_cluster ${name}`
}
