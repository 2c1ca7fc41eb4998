/** Text tests inside the source of a test. */
import { expect, it } from 'vitest'
import { clusterCommand, rewriteMarbleTests, runMarbleTests } from '../../../src/testing.ts'

const COMMANDS = [clusterCommand()]
const textOf = (inbox: string) => `
    # a message arrives
    // indented, as in a template literal
    cluster 2 show=inbox2
    outbox1 a--
    ----
    inbox2  ${inbox}
  `

it('a rewrite keeps the indentation', () => {
  expect(rewriteMarbleTests(textOf('--a'), 'a.txt', COMMANDS)).toBe(textOf('-a-'))
})

it('throwOnFailure throws every difference, with its line and title', () => {
  const run = (text: string) => runMarbleTests(text, 'a.txt', COMMANDS)
  expect(run(textOf('-a-'))).toHaveLength(1)
  expect(() => run(textOf('--a') + textOf('-a-') + textOf('---'))).toThrow(
    /^a.txt:2: a message arrives\n.*\n  inbox2  --a \| inbox2  -a- +<<<\n\na.txt:16: /,
  )
  expect(runMarbleTests(textOf('--a'), 'a.txt', COMMANDS, { throwOnFailure: false })[0]?.difference).toContain('<<<')
})

it('a misspelt option is refused', () => {
  const options = { throwOnFail: true } as never
  expect(() => runMarbleTests(textOf('-a-'), 'a.txt', COMMANDS, options)).toThrow('throwOnFail')
})
