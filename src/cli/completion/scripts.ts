/**
 * Generates the completion scripts from the program itself, so that they cannot be outdated. The
 * build does this, because loading all commands would delay every new shell by half a second.
 */
import { createProgram } from '../program.ts'
import { bashCompletion } from './bash.ts'
import { commandTree } from './command-tree.ts'
import { fishCompletion } from './fish.ts'
import { SHELLS, scriptName } from './shells.ts'
import { zshCompletion } from './zsh.ts'

const GENERATORS = { bash: bashCompletion, zsh: zshCompletion, fish: fishCompletion }

/** Returns the file name and the text of each script. */
export async function completionScripts(): Promise<(readonly [string, string])[]> {
  const tree = commandTree(await createProgram())
  return SHELLS.map((shell) => [scriptName(shell), GENERATORS[shell](tree)])
}
