/** Runs the marble tests of the consensus examples that have no picture. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { runMarbleTests } from '../../src/testing.ts'
import { COMMANDS } from '../testing/marbles/commands/registry.ts'

it('the consensus examples behave as drawn', () => {
  const text = readFileSync(new URL('consensus-marbles.txt', import.meta.url), 'utf8')
  const results = runMarbleTests(text, 'consensus-marbles.txt', COMMANDS)
  expect(results.map(({ difference }) => difference)).toEqual(Array(5).fill(undefined))
})
