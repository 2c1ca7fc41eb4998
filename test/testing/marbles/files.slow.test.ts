/** The files of `marbles/` are aligned as `npm run marbles -- --rewrite` writes them. */
import { readFileSync, readdirSync } from 'node:fs'
import { expect, it } from 'vitest'
import { allowWarnings } from '../../support/warnings.ts'
import { COMMANDS } from './commands/registry.ts'
import { rewriteMarbleTests } from '../../../src/testing/marbles/run-marble-tests.ts'
import '../../support/refuse-warnings.ts'

const FOLDER = new URL('../../../marbles/', import.meta.url)
const NAMES = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' })

it.each(NAMES.filter((name) => name.endsWith('.txt')))('%s is unchanged by a rewrite', (name) => {
  allowWarnings(/^discovery: |"length" has a second handler/)
  const text = readFileSync(new URL(name, FOLDER), 'utf8')
  const rewritten = rewriteMarbleTests(text, `marbles/${name}`, COMMANDS)
  expect(rewritten, 'run: npm run marbles -- --rewrite').toBe(text)
})
