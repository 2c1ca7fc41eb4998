/**
 * A stand-in for kubectl, with a StatefulSet in the JSON file `$CLUSTER_FILE`. Each listing of the
 * pods moves every pod to its next stage. It grants any eviction that the test has not told it to
 * refuse, so that the tests see the script's own decisions.
 */
import { readFileSync, writeFileSync } from 'node:fs'

/** `ready` lasts for `minReadySeconds`. The stages `unready`, `unscheduled` and `crashing` never end. */
const NEXT_STAGE = { terminating: 'missing', missing: 'starting', starting: 'ready', ready: 'available' }

const file = process.env.CLUSTER_FILE
const cluster = JSON.parse(readFileSync(file, 'utf8'))
process.on('exit', () => writeFileSync(file, JSON.stringify(cluster)))

const command = process.argv.slice(2).join(' ')
const evicted = /^--namespace shop create --raw \/api\/v1\/namespaces\/shop\/pods\/store-(\d)\/eviction -f -$/.exec(command)
if (command === '--namespace shop get pods --selector=app=store --output=json') listPods()
else if (command === '--namespace shop get statefulset store --output=json') printStatefulSet()
else if (evicted) evict(Number(evicted[1]), JSON.parse(readFileSync(0, 'utf8')))
else refuse(`Error from server (BadRequest): ${command}`)

function listPods() {
  for (const pod of cluster.pods) {
    if (pod.stage === 'missing') pod.revision = cluster.revision
    const isBroken = pod.stage === 'starting' && pod.revision === 'broken'
    pod.stage = isBroken ? 'crashing' : (NEXT_STAGE[pod.stage] ?? pod.stage)
  }
  const items = cluster.pods.flatMap((pod, ordinal) => (pod.stage === 'missing' ? [] : [resourceOf(pod, ordinal)]))
  console.log(JSON.stringify({ items }))
}

function resourceOf({ stage, revision }, ordinal) {
  const isReady = ['ready', 'available', 'terminating'].includes(stage)
  const metadata = {
    name: `store-${ordinal}`,
    namespace: 'shop',
    uid: `${ordinal}-${revision}`,
    labels: { 'controller-revision-hash': revision },
    deletionTimestamp: stage === 'terminating' ? '2026-01-01T00:00:00Z' : undefined,
  }
  if (stage === 'unscheduled' || stage === 'starting') return { metadata, status: { phase: 'Pending' } }
  const state = stage === 'crashing' ? { waiting: { reason: 'CrashLoopBackOff' } } : { running: {} }
  const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
  return { metadata, status: { phase: 'Running', conditions, containerStatuses: [{ state }] } }
}

function printStatefulSet() {
  const isStale = cluster.staleReads-- > 0
  const status = {
    observedGeneration: isStale ? 1 : 2,
    updateRevision: isStale ? 'old' : cluster.revision,
    // The controller counts a terminating pod for as long as it is ready.
    availableReplicas: cluster.pods.filter(({ stage }) => stage === 'available' || stage === 'terminating').length,
  }
  const spec = { replicas: cluster.pods.length, updateStrategy: { type: cluster.strategy } }
  console.log(JSON.stringify({ metadata: { generation: 2 }, spec, status }))
}

function evict(ordinal, { kind, deleteOptions }) {
  const pod = cluster.pods[ordinal]
  if (kind !== 'Eviction' || deleteOptions.preconditions.uid !== `${ordinal}-${pod.revision}`) {
    return refuse('Error from server (BadRequest): not an eviction of this pod')
  }
  if (cluster.refusals.length > 0) return refuse(cluster.refusals.shift())
  const others = cluster.pods.filter((other) => other !== pod && other.stage !== 'available')
  cluster.evictions.push([`store-${ordinal}`, ...others.map(({ stage }) => stage)].join(' beside '))
  pod.stage = 'terminating'
}

function refuse(message) {
  console.error(message)
  process.exitCode = 1
}
