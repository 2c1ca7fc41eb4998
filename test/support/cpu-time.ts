/** Notes the CPU time of each test file, which load distorts much less than its wall time. */
import { readFileSync } from 'node:fs'
import { afterAll } from 'vitest'

/** The unit of `/proc/self/stat`, which Linux calls USER_HZ. */
const TICKS_PER_SECOND = 100

/** Only Linux tells what the ended child processes have used. */
function childSeconds(): number {
  if (process.platform !== 'linux') return 0
  const afterName = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!
  const [user, system] = afterName.split(' ').slice(13).map(Number)
  return (user! + system!) / TICKS_PER_SECOND
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6 + childSeconds()
}

const startSeconds = cpuSeconds()
// oxlint-disable-next-line no-empty-pattern -- Vitest requires a pattern here
afterAll(({}, file) => {
  Object.assign(file.meta, { cpuSeconds: cpuSeconds() - startSeconds })
})
