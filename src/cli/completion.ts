/** `rx-cluster completion`: prints a shell completion script. */
import { Argument, Command } from 'commander'
import { readFileSync } from 'node:fs'
import { SHELLS, type Shell, scriptName } from './completion/shells.ts'

const HELP = `
To enable tab completion, add one of these lines to your shell's startup file. rx-cluster must be
on the PATH (npm i -g rx-cluster), or be defined as an alias.

  ~/.bashrc                   eval "$(rx-cluster completion bash)"
  ~/.zshrc, after compinit    eval "$(rx-cluster completion zsh)"
  ~/.config/fish/config.fish  rx-cluster completion fish | source`

/** Creates the `completion` command. */
export function completionCommand(): Command {
  return new Command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'name of the shell').choices(SHELLS))
    .addHelpText('after', HELP)
    .action((shell: Shell) => {
      console.log(readFileSync(new URL(scriptName(shell), import.meta.url), 'utf8'))
    })
}
