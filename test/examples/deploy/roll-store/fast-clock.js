/** Preloaded into roll-store.js: each of its pauses ends at once, and counts as a minute. */
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers/promises'

let nowMs = 0
Date.now = () => nowMs
timers.setTimeout = async () => void (nowMs += 60_000)
syncBuiltinESMExports()
