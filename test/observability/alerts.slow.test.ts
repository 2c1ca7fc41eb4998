/** The alerts for calls, nodes and replicas. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'

it('fires each alert for its problem only', ({ skip }) => {
  const cases = fileURLToPath(new URL('alert-cases.yaml', import.meta.url))
  const { error, status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', cases])
  skip(error !== undefined, 'promtool is not installed')
  expect(status, `${stdout}${stderr}`).toBe(0)
})
