// @ts-check
/** Pastes what `init` prints into the shell, and uses its config on another system. */
import { doesNotMatch, match } from 'node:assert/strict'
import { chmodSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { CLI, enter, outputOf, startLine, startNode } from './programs.js'

export async function printedCommands() {
  enter('commands')
  const forms = [
    ['keys.json', '--keys', '--dir', 'secret\\keys'],
    ['my cluster.json', '--tls', '--shared', '--dir', 'my $keys (%OS%)'],
    ['tls.json', '--tls'],
  ]
  for (const args of forms) {
    const printed = await outputOf(startNode(CLI, 'init', '--nodes', '1', ...args))
    doesNotMatch(printed, /\\/)
    const [line = 'no command'] = /(?<=^ {2})npx rx-cluster up .*/m.exec(printed) ?? []
    const up = startLine(line)
    await outputOf(up)
    match(up.output, /127\.0\.0\.1:7001/)
  }
  doesNotMatch(readFileSync('tls.json', 'utf8'), /\\/)
  // A renewal needs to recognise the paths that `init` has written.
  for (const ending of ['crt', 'key']) rmSync(`keys/node-1.${ending}`)
  match(await outputOf(startNode(CLI, 'keygen', '--cluster', 'tls.json', '--json')), /node-1\.crt/)
}

export async function tlsNode() {
  enter('commands')
  // Files from Windows have no modes.
  for (const name of readdirSync('keys')) chmodSync(`keys/${name}`, 0o600)
  await outputOf(startNode(CLI, 'up', 'tls.json', '1'))
}
