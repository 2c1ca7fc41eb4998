/** `rx-cluster completion`: prints a shell completion script. */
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

/** Creates the `completion` command, which completes its parent program. */
export function completionCommand(): Command {
  return new Command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'name of the shell').choices(Object.keys(SCRIPTS)))
    .addHelpText('after', HELP)
    .action((shell: keyof typeof SCRIPTS, _options: object, command: Command) => {
      // Generate the script from the program itself, so that it cannot be outdated.
      console.log(SCRIPTS[shell](commandTree(command.parent ?? command)))
    })
}
