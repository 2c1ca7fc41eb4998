/** `npm run applications`: searches random applications for a broken promise. */
import { readFileSync } from 'node:fs'
import { Logger } from '@nestjs/common'
import { readOptions } from '../../../tools/harness/options.js'
import { closeImports, importFor } from './import-for.js'
import { CHECKS } from './judges.js'
import { DRAWS } from './plan.js'
import * as built from './run-plan.js'

/** Short enough for the check of each release. */
const MINUTES = 10

const USAGE = `Usage: npm run -s applications -- [options]

Each seed draws a small, correct application for three nodes with a store, and a few restarts,
crashes, pauses, partitions, outages of several nodes and long stalls. Crashes may lose sends, pauses
may end with the inbox, and links may come up late. It also draws a calm run, in which servers and
scripts join, send bursts and close without any fault, on the mesh or on a bus. In a third run,
publishers await whenPublished through outages of the bus, crashes, pauses, partitions and deploys.
With an odd seed, its servers also keep caches, and meet splits, one-way cuts and flapping links.
All are simulated, and their histories are checked for this:

${Object.entries(CHECKS)
  .map(([name, rule]) => `  ${name.padEnd(15)}${rule}`)
  .join('\n')}

Lists each symptom once, with its first seeds. Exit code 1 if there is any.`

const { from, seeds, minutes, only, ...asked } = readOptions(USAGE, {
  from: { default: 1, about: 'the first seed' },
  seeds: { min: 1, about: 'stop after this many seeds' },
  minutes: {
    fraction: true,
    min: 0,
    about: `stop after this time (default ${MINUTES}, or none with --seeds)`,
  },
  only: {
    choices: ['faults', 'calm', 'waits'],
    about: 'one kind of run; --show and --shrink default to faults',
  },
  show: { value: 'seed or file', about: 'run one seed or saved plan, and print its history' },
  shrink: { value: 'text', about: 'print the smallest plan of the first seed with such a symptom' },
}).values

const planOf = DRAWS[only ?? 'faults']
const runnerOf = (plan) => importFor(plan, new URL('run-plan.js', import.meta.url))
const runPlan = async (plan) => (await runnerOf(plan)).runPlan(plan)
const shrink = async (plan, text) => (await runnerOf(plan)).shrink(plan, text)

async function* symptomsOf(seed) {
  for (const kind of only === undefined ? Object.keys(DRAWS) : [only]) {
    const { symptoms } = await runPlan(DRAWS[kind](seed))
    for (const symptom of symptoms.keys()) yield kind === 'faults' ? symptom : `${kind}, ${symptom}`
  }
}

async function search() {
  // NestJS logs each failed event, which the judges have seen already.
  Logger.overrideLogger(false)
  const seedsOf = new Map()
  const secondsMax = 60 * (minutes ?? (seeds === undefined ? MINUTES : Infinity))
  let count = 0
  for (; count < (seeds ?? Infinity) && process.uptime() < secondsMax; count++) {
    const seed = from + count
    for await (const symptom of symptomsOf(seed)) {
      if (!seedsOf.has(symptom)) console.error(`seed ${seed}: ${symptom}`)
      seedsOf.set(symptom, [...(seedsOf.get(symptom) ?? []), seed])
    }
  }
  for (const [symptom, all] of seedsOf)
    console.log(`${symptom} (${all.length} seeds: ${all.slice(0, 4).join(', ')})`)
  console.log(`${seedsOf.size} symptoms in ${count} seeds`)
  if (asked.json)
    console.log(JSON.stringify({ seeds: count, symptoms: Object.fromEntries(seedsOf) }))
  return seedsOf.size
}

async function show(given) {
  const plan = /^\d+$/.test(given) ? planOf(Number(given)) : JSON.parse(readFileSync(given, 'utf8'))
  const { history, symptoms } = await runPlan(plan)
  built.printHistory(history)
  console.log(JSON.stringify(plan))
  for (const [symptom, atMs] of symptoms) console.log(`at ${Math.round(atMs)} ms, ${symptom}`)
  return symptoms.size
}

if (asked.shrink === undefined) {
  const symptoms = await (asked.show === undefined ? search() : show(asked.show))
  process.exitCode = symptoms === 0 ? 0 : 1
} else console.log(JSON.stringify(await shrink(planOf(from), asked.shrink)))
await closeImports()
