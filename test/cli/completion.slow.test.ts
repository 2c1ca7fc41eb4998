/** `rx-cluster completion`: what bash offers, and scripts that all shells accept. */
import { describe, expect, it } from 'vitest'
import { Argument, Command } from 'commander'
import { bashCompletion } from '../../src/cli/completion/bash.ts'
import { command, directory } from './command.ts'
import { commandTree } from '../../src/cli/completion/command-tree.ts'
import { fishCompletion } from '../../src/cli/completion/fish.ts'
import { spawnSync } from 'node:child_process'
import { zshCompletion } from '../../src/cli/completion/zsh.ts'

/** Returns what bash offers for the last word of each command line. */
function offeredByBash(script: string, lines: readonly string[]): readonly string[] {
  const complete = `${script}
    while IFS= read -r line; do
      IFS=' ' read -ra COMP_WORDS <<< "$line"
      if [[ $line == *' ' ]]; then COMP_WORDS+=(''); fi
      COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
      _rx_cluster
      echo "\${COMPREPLY[*]}"
    done
    complete -p rx-cluster`
  const run = spawnSync('bash', ['-c', complete], { input: lines.join('\n'), encoding: 'utf8' })
  expect(run.stderr).toBe('')
  return run.stdout.trimEnd().split('\n')
}

/** A small program with all that the scripts must quote. */
function program(): Command {
  const shell = new Argument('<size>').choices(['large', 'small'])
  return new Command('rx-cluster')
    .addCommand(
      new Command('draw')
        .description("draw it: the user's $HOME, `so`")
        .option('-o, --out <file>', 'a file')
        .option('--count <n>', 'a number')
        .addArgument(shell),
    )
    .addCommand(new Command('secret'), { hidden: true })
}

describe('completion', () => {
  it('offers the commands and options of the program itself, and leaves paths to bash', async () => {
    const { code, out } = await command('completion', 'bash')
    expect(code).toBe(0)
    const lines = ['rx-cluster ke', 'rx-cluster store m', 'rx-cluster store get a.json --ti']
    lines.push('rx-cluster dashboard a.json --po')
    const paths = ['rx-cluster check ', 'rx-cluster up a.json 1 --key ']
    expect(offeredByBash(out, [...lines, 'rx-cluster completion ', ...paths, ''])).toEqual([
      ...['keygen', 'members member', '--timeout', '--port', 'bash zsh fish', '', ''],
      'complete -o default -F _rx_cluster rx-cluster',
    ])
  })

  it('does not offer hidden commands, and a value only where one is due', () => {
    const script = bashCompletion(commandTree(program()))
    const lines = ['rx-cluster ', 'rx-cluster draw ', 'rx-cluster draw --out ', 'rx-cluster draw -']
    expect(offeredByBash(script, [...lines, '']).slice(0, -1)).toEqual([
      ...['draw help', 'large small', '', '-o --out --count -h --help'],
    ])
  })

  it('offers commands after help', () => {
    const script = bashCompletion(commandTree(program()))
    expect(offeredByBash(script, ['rx-cluster help dr', ''])[0]).toBe('draw')
  })

  it('completes --option=path and help in an interactive zsh', async ({ skip }) => {
    await using files = await directory({
      script: zshCompletion(commandTree(program())),
      'my.key': '',
    })
    const session = String.raw`zmodload zsh/zpty; zpty z zsh -f
      zpty -w z 'autoload compinit; compinit -uD; . ./script; rx-cluster() { echo $@ >>out }'
      zpty -w z $'rx-cluster draw --out=my\t'
      zpty -w z $'rx-cluster help dr\t'
      zpty -w z exit; zpty -r z >/dev/null; cat out`
    const env = { ...process.env, TERM: 'xterm' }
    const { error, stdout } = spawnSync('zsh', ['-fc', session], {
      cwd: files.path,
      env,
      timeout: 30_000,
    })
    skip((error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT', 'zsh is not installed')
    expect(`${stdout}`).toBe('draw --out=my.key\nhelp draw\n')
  })

  it.each([
    ['zsh', zshCompletion, `'draw:draw it: the user'\\''s $HOME, \`so\`'`],
    ['fish', fishCompletion, `-a draw -d 'draw it: the user\\'s $HOME, \`so\`'`],
  ] as const)('%s has descriptions, which are quoted', (shell, completion, described) => {
    const script = completion(commandTree(program()))
    expect(script).toContain(described)
    expect(script).not.toContain('secret')
    const { error, stderr } = spawnSync(shell, ['-n', '-c', script], { encoding: 'utf8' })
    // Few machines have all shells.
    if (error === undefined) expect(stderr).toBe('')
  })
})
