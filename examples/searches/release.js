/**
 * Searches new seeds for five minutes, on all cores. It ends with the report, or exits with the
 * failure and the line that replays it. Repeat it for each size of cluster that you support.
 */
import { explore } from 'rx-cluster/testing'
import { randomInt } from 'node:crypto'

const scenario = new URL('./consistent.js', import.meta.url)
await explore({ scenario, seconds: 300, firstSeed: randomInt(2 ** 31) })
