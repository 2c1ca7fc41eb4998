/** A listener removes Node's default exit, so one open connection keeps a process whose handler only closes. */
import { expect, it } from 'vitest'
import { filesBelow } from '../guards/sources.ts'
import { documents } from './documents.ts'

const DOCSTRINGS = filesBelow('src', '.ts').map(({ path, text }) => ({ path, text: text.match(/(?<=^ +\* ).*/gm)?.join('\n') ?? '' }))
const FILES = [...documents(), ...DOCSTRINGS, ...['.ts', '.js', '.md'].flatMap((suffix) => filesBelow('examples', suffix))]
/** A call of one line, or one that ends at the indentation of its first line. */
const LISTENER = /^( *).*process\.on(?:ce)?\((?:'SIGTERM'|'SIGINT'|signal), (.*\{\n[^]*?^\1\}\)|.*)/gm
const STOP = /^(?:async )?function stop\([^]*?^\}/m

const HANDLERS = FILES.flatMap(({ path, text }) =>
  [...text.matchAll(LISTENER)].map(([, , code = '']) => ({
    path,
    code: /^stop\)|onSignal/.test(code) ? STOP.exec(text)?.[0] : code,
  })),
)

it('finds the handlers of the manual and the examples', () => {
  const some = ['README.md', 'docs/integrations/socket-io.md', 'examples/deploy/store.js']
  expect(HANDLERS.map(({ path }) => path)).toEqual(expect.arrayContaining(some))
})

it.each(HANDLERS)('a signal handler in $path waits for the close, and then ends its process', ({ code }) => {
  expect(code).toMatch(/(?:\.close\(\)\.then\(\(\) => |await .*(?:\.close\(\)|'exit')[^]*)process\.exit\(/)
})

it.each(FILES.filter(({ text }) => /process\.on(?:ce)?\('SIGTERM'/.test(text)).map(({ path }) => path))('%s handles SIGINT too, which pm2 sends', (path) => {
  expect(FILES.find((file) => file.path === path)?.text).toMatch(/process\.on(?:ce)?\('SIGINT'/)
})
