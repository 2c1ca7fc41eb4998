/** Marble files with long lanes, many tests, or errors of several lines. */
import { type OperatorFunction, delay, interval, mergeMap, throwError } from 'rxjs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type MarbleCommand, rewriteMarbleTests, runMarbleTests } from '../../../src/testing.ts'

const commandsOf = (operator: OperatorFunction<unknown, unknown>): MarbleCommand[] => [
  {
    name: 'op',
    usage: 'op',
    build: (context) => ({ result: context.values('source').pipe(operator) }),
  },
]
const compareAll = (text: string, path: string, commands: Parameters<typeof runMarbleTests>[2]) =>
  runMarbleTests(text, path, commands, { throwOnFailure: false })
const fileOf = (source: string, result: string) =>
  `# a test\nop\nsource ${source}\n----\nresult ${result}\n`

it.each([
  ['a 3m -', '120000ms a 60000ms -', true],
  ['a 3m -', '2m a 1m -', true],
  ['a 3m -', '2m a 2m -', false],
  ['a 3m -', '180001ms -', false],
  ['a 119999ms -', '120000ms -', false],
  ['a 119998ms -', '119999ms -', true],
  ['a', '2m a', true],
])('a delay of two minutes turns "%s" into "%s": %s', (source, result, passes) => {
  const [one] = compareAll(fileOf(source, result), 'a.txt', commandsOf(delay(120_000)))
  expect(one!.difference === undefined).toBe(passes)
})

it('the effect of an input after 100 s is seen beyond the end of the lanes', () => {
  const [one] = compareAll(fileOf('2m a', '120000ms -'), 'a.txt', commandsOf(delay(5)))
  expect(one!.actual).toEqual(['result 120005ms a'])
})

it('an endless timer in a short test stops at 100 s', () => {
  const [one] = compareAll(
    fileOf('a', '-'),
    'a.txt',
    commandsOf(() => interval(50_000)),
  )
  expect(one!.actual[0]).toBe('result 50000ms p 49999ms q')
})

it('a file is split once, however many tests it has', () => {
  const text = fileOf('a', '-a').repeat(20)
  const split = vi.spyOn(String.prototype, 'split')
  onTestFinished(() => split.mockRestore())
  runMarbleTests(text, 'a.txt', commandsOf(delay(1)), { throwOnFailure: true })
  expect(split.mock.contexts.filter((one) => one === text)).toHaveLength(1)
})

it.each([
  ['one\r\ntwo\n', 'one\\r\\ntwo\\n'],
  ['one ', 'one'],
  ['', '""'],
])('a rewritten test with the error %j passes', (message, written) => {
  const commands = commandsOf(mergeMap(() => throwError(() => new Error(message))))
  const text = rewriteMarbleTests(fileOf('a', '-'), 'a.txt', commands)
  expect(text).toBe(`${fileOf('a', '#')}# = ${written}\n`)
  expect(runMarbleTests(text, 'a.txt', commands)[0]!.difference).toBeUndefined()
})

it.each([
  ['ECONNRESET', true],
  ['EPIPE', false],
])('an error that goes on with the line %s passes: %s', (line, passes) => {
  const commands = commandsOf(mergeMap(() => throwError(() => new Error('failed\nECONNRESET'))))
  const [one] = compareAll(`${fileOf('a', '#')}# = failed\n${line}\n`, 'a.txt', commands)
  expect(one!.difference === undefined).toBe(passes)
})
