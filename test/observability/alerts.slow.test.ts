/** The alerts for calls, nodes and replicas. `faults -- visible` plants all problems; this, one. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { runFaults } from '../faults/run.ts'

it('fires each alert for its problem only', ({ skip }) => {
  const cases = fileURLToPath(new URL('alert-cases.yaml', import.meta.url))
  const { error, status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', cases])
  skip(error !== undefined, 'promtool is not installed')
  expect(status, `${stdout}${stderr}`).toBe(0)
})

it('shows a failing handler in the metrics, the dashboard and an alert', async ({ skip }) => {
  const result = await runFaults('visible', '--problem', 'failing-handler', '--limit', '150')
  skip(typeof result['skipped'] === 'string', `${result['skipped']}`)
  expect(result).toMatchObject({ ok: true, outcomes: [{ alerts: expect.arrayContaining(['CallsFail']) }] })
}, 180_000)
