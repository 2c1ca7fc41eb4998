/** The shipped alert rules, evaluated by Prometheus. */
import { expect, it } from 'vitest'
import { fileURLToPath } from 'node:url'
import { spawnSync } from 'node:child_process'

it('fires each alert in its case, and not before', ({ skip }) => {
  const cases = fileURLToPath(new URL('alert-cases.yaml', import.meta.url))
  const { error, status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', cases])
  skip(error !== undefined, 'promtool is not installed')
  expect(status, `${stdout}${stderr}`).toBe(0)
})
