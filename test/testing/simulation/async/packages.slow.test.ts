/** Ordinary packages and harmless calls, in a process of their own: the order of imports matters. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'

const run = (name: string, ...flags: string[]) => {
  const program = fileURLToPath(new URL('programs/packages.js', import.meta.url))
  const options = { encoding: 'utf8', timeout: 50_000 } as const
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, program, name], options)
  return stdout + stderr
}

it('gives the same ids for a seed, and none twice, whatever ran before', () => {
  const names = ['nanoid with a text pool', 'nanoid', 'v4', 'v7', 'saved randomUUID', 'saved randomBytes', 'lodash']
  const lines = names.map((name) => `${name}: repeatable, 600 of 600 distinct, real afterwards\n`)
  expect(run('ids')).toBe(`${lines.join('')}v7 has the virtual time, in order\n`)
})

it('prints the lines of a logger that was created before, in every run', () => {
  const lines = run('pino').trim().split('\n').map((line) => JSON.parse(line))
  expect(lines.map(({ msg }) => msg)).toEqual(['0a', '0b', '1a', '1b', '2a', '2b'])
  expect(lines[0].time).toBe(Date.UTC(2020, 0, 1))
})

it('names a package that would repeat ids, or that keeps a counter', () => {
  const [pool, counter] = run('state').split('---')
  expect(pool).toContain('pooled-ids would repeat ids')
  expect(counter).toContain('These packages drew random numbers: counted-ids.')
})

it('names a package that loaded before the simulator', () => {
  expect(run('early', '--require', 'lodash')).toContain('lodash loaded before rx-cluster/testing')
})

it('lets nothing happen when a process continues after its run', () => {
  expect(run('leftovers')).toBe('NONDETERMINISTIC NONDETERMINISTIC 0 ticks, 0 requests\n')
})

it('has no warning of its own under --pending-deprecation', () => {
  expect(run('run', '--pending-deprecation')).toBe('ran\n')
})
