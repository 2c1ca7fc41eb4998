/** `rx-cluster completion`: prints what a shell needs to complete commands and options. */
import { Argument, Command } from 'commander'
import { bashCompletion } from './completion/bash.ts'
import { commandTree } from './completion/command-tree.ts'
import { fishCompletion } from './completion/fish.ts'
import { zshCompletion } from './completion/zsh.ts'

const SCRIPTS = { bash: bashCompletion, zsh: zshCompletion, fish: fishCompletion }

const HELP = `
To enable tab completion, add one of these lines to your shell's startup file. rx-cluster must be
on the PATH (npm i -g rx-cluster), or be defined as an alias.

  ~/.bashrc                   eval "$(rx-cluster completion bash)"
  ~/.zshrc, after compinit    eval "$(rx-cluster completion zsh)"
  ~/.config/fish/config.fish  rx-cluster completion fish | source`

/** Creates the command `completion`, for the program that it is added to. */
export function completionCommand(): Command {
  return new Command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'name of the shell').choices(Object.keys(SCRIPTS)))
    .addHelpText('after', HELP)
    .action((shell: keyof typeof SCRIPTS, _options: object, command: Command) => {
      // Read from the program itself, so that no list can be outdated.
      console.log(SCRIPTS[shell](commandTree(command.parent ?? command)))
    })
}
