// @ts-check
/**
 * Replaces the outdated pods of kubernetes-store.yaml, one at a time. Run it after each change to
 * the StatefulSet. Its arguments go to kubectl:
 *
 *     node roll-store.js --namespace shop
 *
 * Each step depends only on what Kubernetes reports, so the script can be interrupted and run again.
 */
import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'

/** The name of the StatefulSet, which is also the label `app` of its pods. */
const NAME = 'store'
/** How long to wait after the start or an eviction, before giving up. */
const TIMEOUT_MS = 10 * 60_000
const POLL_MS = 1_000

/** @typedef {Record<string, any>} Resource a pod or a StatefulSet, as kubectl prints it */

let deadlineMs = Date.now() + TIMEOUT_MS
let reported = ''
for (let status = step(); status !== undefined; status = step()) {
  if (status !== reported) console.log(status)
  reported = status
  if (Date.now() > deadlineMs) fail(`Gave up: ${status}. Fix that, and run this script again.`)
  await sleep(POLL_MS)
}
console.log('all pods are up to date and ready')

/**
 * Evicts the next outdated pod, if that is safe.
 * @returns {string | undefined} what has happened, or undefined if the rollout is complete
 */
function step() {
  /** @type {Resource[]} */
  const pods = get('pods', `--selector=app=${NAME}`).items
  const { metadata, spec, status } = get('statefulset', NAME)
  if (spec.updateStrategy.type !== 'OnDelete') {
    fail(`Kubernetes replaces the pods of ${NAME} itself: set its updateStrategy to OnDelete.`)
  }
  if (status.observedGeneration !== metadata.generation) return 'waiting for the controller'

  const unready = pods.filter((pod) => !isReady(pod))
  // The controller counts a pod as available once it has been ready for `minReadySeconds`.
  const available = Math.min(status.availableReplicas ?? 0, pods.length - unready.length)
  const outdated = pods
    .filter((pod) => pod.metadata.labels['controller-revision-hash'] !== status.updateRevision)
    .filter((pod) => !pod.metadata.deletionTimestamp)
  // A pod may stop if all others are available, or if it has not started its replica.
  const next = outdated.findLast((pod) => {
    const othersAvailable = isReady(pod) ? available - 1 : available
    return othersAvailable >= spec.replicas - 1 || pod.status.phase === 'Pending'
  })
  if (next !== undefined) return evict(next)
  if (unready.length > 0) return `waiting for ${unready.map(describe).join(' and ')}`
  if (pods.length < spec.replicas) return `waiting for a missing pod of ${NAME}`
  return available < spec.replicas ? 'waiting for minReadySeconds' : undefined
}

/**
 * Asks for an eviction, which respects the disruption budget, unlike a deletion.
 * @param {Resource} pod
 * @returns {string} what has happened
 */
function evict({ metadata: { name, namespace, uid } }) {
  const path = `/api/v1/namespaces/${namespace}/pods/${name}/eviction`
  const eviction = {
    apiVersion: 'policy/v1',
    kind: 'Eviction',
    metadata: { name, namespace },
    // The uid protects a newer pod of the same name.
    deleteOptions: { preconditions: { uid } },
  }
  const { status, stderr } = kubectl(['create', '--raw', path, '-f', '-'], JSON.stringify(eviction))
  if (status === 0) {
    deadlineMs = Date.now() + TIMEOUT_MS
    return `evicted ${name}`
  }
  // Retry if the budget has refused, or if the pod has been replaced meanwhile.
  if (!/\((TooManyRequests|Conflict|NotFound)\)/.test(stderr)) fail(stderr.trim())
  return `waiting to evict ${name}: ${stderr.trim()}`
}

/** @param {Resource} pod @returns {boolean} */
function isReady({ metadata, status }) {
  /** @type {Resource[]} */
  const conditions = status.conditions ?? []
  const ready = conditions.find(({ type }) => type === 'Ready')
  return ready?.status === 'True' && !metadata.deletionTimestamp
}

/** @param {Resource} pod @returns {string} the name of an unready pod, and the reason */
function describe({ metadata, status }) {
  if (metadata.deletionTimestamp) return `${metadata.name} (Terminating)`
  const reason = status.containerStatuses?.[0]?.state.waiting?.reason
  return `${metadata.name} (${reason ?? `${status.phase}, not ready`})`
}

/** @param {string[]} args @returns {Resource} */
function get(...args) {
  const { status, stdout, stderr } = kubectl(['get', ...args, '--output=json'])
  if (status !== 0) fail(stderr.trim())
  return JSON.parse(stdout)
}

/** @param {string[]} args @param {string} [input] */
function kubectl(args, input) {
  const result = spawnSync('kubectl', [...process.argv.slice(2), ...args], {
    input,
    encoding: 'utf8',
  })
  if (result.error) fail(`Cannot run kubectl: ${result.error.message}`)
  return result
}

/** @param {string} message @returns {never} */
function fail(message) {
  console.error(message)
  process.exit(1)
}
