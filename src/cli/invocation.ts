/** The name under which the commands that the CLI prints run this program. */
import { basename, relative, sep } from 'node:path'
import { quotedPath } from '../common/runtime/shell-words.ts'

/**
 * Returns the command that runs this program from the current directory: `rx-cluster`,
 * `npx rx-cluster` for a project dependency, or `node` and a path for a clone.
 */
export function programName(script = process.argv[1] ?? '', directory = process.cwd()): string {
  if (script.split(sep).includes('node_modules')) return 'npx rx-cluster'
  if (basename(script) === 'rx-cluster') return 'rx-cluster'
  const path = relative(directory, script)
  return `node ${quotedPath(path.length < script.length ? path : script)}`
}
