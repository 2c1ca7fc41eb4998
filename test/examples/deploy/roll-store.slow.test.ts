/** `roll-store.js`, with a stand-in for kubectl. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { IS_WINDOWS } from '../../support/windows.ts'

interface Cluster {
  strategy: string
  /** The revision of the pod template. Pods of the revision `broken` crash. */
  revision: string
  pods: { stage: string; revision: string }[]
  /** The errors of the next evictions. */
  refusals: string[]
  /** How many reads of the StatefulSet still return the status from before the change. */
  staleReads: number
  /** Each evicted pod, followed by the stages of the other pods that were not available. */
  evictions: string[]
}

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))
const SCRIPT = pathOf('../../../examples/deploy/roll-store.js')
const FAST_CLOCK = new URL('roll-store/fast-clock.js', import.meta.url).href
const MANIFEST = parseAllDocuments(readFileSync(pathOf('../../../examples/deploy/kubernetes-store.yaml'), 'utf8'))
const { updateStrategy } = MANIFEST.map((one) => one.toJS()).find(({ kind }) => kind === 'StatefulSet').spec
const BUDGET = "Error from server (TooManyRequests): Cannot evict pod as it would violate the pod's disruption budget."

const oldPods = (...stages: string[]) => stages.map((stage) => ({ stage, revision: 'old' }))
const UPDATED = { stage: 'available', revision: 'new' }

/** Runs the script to its end, and returns its output and the cluster that it leaves. */
function roll(changes: Partial<Cluster>) {
  const folder = tempFolder()
  const file = join(folder, 'cluster.json')
  const pods = oldPods('available', 'available', 'available')
  const initial: Cluster = { strategy: updateStrategy.type, revision: 'new', pods, refusals: [], staleReads: 0, evictions: [] }
  writeFileSync(file, JSON.stringify({ ...initial, ...changes }))
  writeFileSync(join(folder, 'kubectl'), '#!/bin/sh\nexec "$NODE" "$STAND_IN" "$@"\n', { mode: 0o755 })
  const env = { PATH: folder, CLUSTER_FILE: file, NODE: process.execPath, STAND_IN: pathOf('roll-store/kubectl.js') }
  const args = ['--import', FAST_CLOCK, SCRIPT, '--namespace', 'shop']
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
  return { status, stdout, stderr, ...(JSON.parse(readFileSync(file, 'utf8')) as Cluster) }
}

it('has a manifest that leaves the pods to the script, also if applied over a rolling update', () => {
  expect(updateStrategy).toEqual({ type: 'OnDelete', rollingUpdate: null })
})

describe.skipIf(IS_WINDOWS)('roll-store.js', { timeout: 120_000 }, () => {
  it('awaits the controller, and evicts each pod once the others are available', () => {
    expect(roll({ staleReads: 2 })).toMatchObject({
      status: 0,
      evictions: ['store-2', 'store-1', 'store-0'],
      pods: [UPDATED, UPDATED, UPDATED],
    })
  })

  it('continues an interrupted rollout, and leaves updated pods alone', () => {
    const pods = [...oldPods('available', 'terminating'), UPDATED]
    expect(roll({ pods })).toMatchObject({ status: 0, evictions: ['store-0'], pods: [UPDATED, UPDATED, UPDATED] })
  })

  it('retries while the budget refuses, and prints the reason', () => {
    const { status, stdout, evictions } = roll({ pods: [...oldPods('available'), UPDATED, UPDATED], refusals: [BUDGET, BUDGET] })
    expect([status, evictions]).toEqual([0, ['store-0']])
    expect(stdout).toContain(`waiting to evict store-0: ${BUDGET}\nevicted store-0\n`)
  })

  it('begins with the pod that is down', () => {
    expect(roll({ pods: oldPods('unready', 'available', 'available') })).toMatchObject({
      status: 0,
      evictions: ['store-0', 'store-2', 'store-1'],
    })
  })

  it('stops no replica while an updated pod is unready, or two pods are', () => {
    const pods = [{ stage: 'unready', revision: 'new' }, ...oldPods('available', 'available')]
    expect(roll({ pods })).toMatchObject({ status: 1, evictions: [], stderr: expect.stringContaining('store-0 (Running, not ready)') })
    expect(roll({ pods: oldPods('unready', 'unready', 'available') })).toMatchObject({ status: 1, evictions: [] })
  })

  it('replaces pods that have not started, although others are down', () => {
    expect(roll({ pods: oldPods('available', 'unscheduled', 'unscheduled') })).toMatchObject({
      status: 0,
      evictions: ['store-2 beside unscheduled', 'store-1 beside missing', 'store-0'],
    })
  })

  it('halts at an image that does not start, and replaces only that pod after a rollback', () => {
    const { status, stderr, evictions, pods } = roll({ revision: 'broken' })
    expect([status, evictions]).toEqual([1, ['store-2']])
    expect(stderr).toContain('waiting for store-2 (CrashLoopBackOff)')
    expect(roll({ pods, revision: 'old' })).toMatchObject({
      status: 0,
      evictions: ['store-2'],
      pods: oldPods('available', 'available', 'available'),
    })
  })

  it('fails at once if it may not evict, or if Kubernetes rolls the pods itself', () => {
    const forbidden = 'Error from server (Forbidden): pods "store-2" is forbidden'
    expect(roll({ refusals: [forbidden] })).toMatchObject({ status: 1, stderr: `${forbidden}\n`, evictions: [] })
    expect(roll({ strategy: 'RollingUpdate' })).toMatchObject({ status: 1, stderr: expect.stringContaining('OnDelete'), evictions: [] })
  })
})
