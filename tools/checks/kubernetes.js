// @ts-check
/** Applies the Kubernetes recipes to an API server on loopback, which enforces the level "restricted". */
import { spawnSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseAllDocuments } from 'yaml'
import { freePorts } from '../harness/ports.js'
import { Program } from '../harness/program.js'
import { tempFolder } from '../harness/temp-folder.js'

const RECIPES = ['kubernetes.yaml', 'kubernetes-store.yaml']
const START_MS = 120_000
const ENFORCED = {
  'pod-security.kubernetes.io/enforce': 'restricted',
  'pod-security.kubernetes.io/warn': 'restricted',
}

/** @typedef {(args: string[], input?: string) => { isOk: boolean, output: string }} Kubectl */

/** @returns {Promise<string>} what it has checked, or why not. Rejects if a recipe is refused. */
export async function checkRecipes() {
  const folders = (process.env.PATH ?? '').split(delimiter)
  const missing = ['kube-apiserver', 'etcd', 'kubectl'].filter(
    (name) => !folders.some((folder) => existsSync(join(folder, name))),
  )
  if (missing.length > 0)
    return `skipped the Kubernetes recipes: the PATH has no ${missing.join(', ')}`
  const { kubectl, servers } = await startServers(tempFolder())
  try {
    for (
      const endMs = Date.now() + START_MS;
      !kubectl(['get', '--raw', '/readyz']).isOk;
      await sleep(500)
    ) {
      const hasEnded = servers.some(({ child }) => child.exitCode !== null)
      if (hasEnded || Date.now() > endMs) {
        throw new Error(
          `the API server has not started:\n${servers.map(({ output }) => output.slice(-2_000)).join('\n')}`,
        )
      }
    }
    applyAll(kubectl)
    return `a restricted namespace admits ${RECIPES.join(' and ')}, and their pods`
  } finally {
    for (const server of servers) await server.kill('SIGKILL')
  }
}

/** @param {Kubectl} kubectl */
function applyAll(kubectl) {
  const apply = (/** @type {string} */ text) =>
    kubectl(
      ['apply', '--namespace=shop', '--validate=strict', '--warnings-as-errors', '-f', '-'],
      text,
    )
  const mustApply = (/** @type {string} */ what, /** @type {string} */ text) => {
    const { isOk, output } = apply(text)
    if (!isOk) throw new Error(`${what} is refused: ${output}`)
  }
  const object = (/** @type {string} */ kind, /** @type {object} */ metadata, spec = undefined) =>
    JSON.stringify({ apiVersion: 'v1', kind, metadata, spec })
  mustApply('the namespace', object('Namespace', { name: 'shop', labels: ENFORCED }))
  mustApply('the service account', object('ServiceAccount', { name: 'default' }))
  for (const name of RECIPES) {
    const text = readFileSync(new URL(`../../examples/deploy/${name}`, import.meta.url), 'utf8')
    mustApply(name, text)
    // The level is enforced on pods, and no controller runs here to create them.
    const documents = parseAllDocuments(text, { version: '1.1' }).map((one) => one.toJSON())
    const { metadata, spec } = documents.find((one) => one.spec?.template)
    const claims = (spec.volumeClaimTemplates ?? []).map(
      (/** @type {any} */ { metadata: { name: claimName } }) => ({
        name: claimName,
        persistentVolumeClaim: { claimName },
      }),
    )
    const pod = {
      ...spec.template.spec,
      volumes: [...(spec.template.spec.volumes ?? []), ...claims],
    }
    mustApply(`a pod of ${name}`, object('Pod', { name: metadata.name }, pod))
    const control = apply(object('Pod', { name: 'control' }, { ...pod, securityContext: {} }))
    if (!control.output.includes('violates PodSecurity')) {
      throw new Error(`the namespace does not enforce its level: ${control.output}`)
    }
  }
}

/** @param {string} folder @returns {Promise<{ kubectl: Kubectl, servers: Program[] }>} */
async function startServers(folder) {
  const [etcdPort, peerPort, apiPort] = await freePorts(3)
  const [etcd, peer] = [etcdPort, peerPort].map((port) => `http://127.0.0.1:${port}`)
  const [token, keyFile, tokenFile] = [
    randomUUID(),
    join(folder, 'key.pem'),
    join(folder, 'tokens.csv'),
  ]
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 })
  writeFileSync(keyFile, privateKey.export({ type: 'pkcs1', format: 'pem' }))
  writeFileSync(tokenFile, `${token},admin,admin,system:masters\n`)
  const servers = [
    new Program([
      'etcd',
      `--data-dir=${join(folder, 'etcd')}`,
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      `--listen-peer-urls=${peer}`,
    ]),
    new Program([
      'kube-apiserver',
      `--etcd-servers=${etcd}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      `--secure-port=${apiPort}`,
      `--cert-dir=${folder}`,
      `--token-auth-file=${tokenFile}`,
      '--service-cluster-ip-range=10.96.0.0/24',
      '--service-account-issuer=https://kubernetes.invalid',
      `--service-account-key-file=${keyFile}`,
      `--service-account-signing-key-file=${keyFile}`,
    ]),
  ]
  const access = [
    `--server=https://127.0.0.1:${apiPort}`,
    `--certificate-authority=${join(folder, 'apiserver.crt')}`,
    `--token=${token}`,
    `--cache-dir=${join(folder, 'cache')}`,
    '--request-timeout=30s',
  ]
  /** @type {Kubectl} */
  const kubectl = (args, input = '') => {
    // The user's own kubeconfig and clusters stay out of it.
    const env = { ...process.env, KUBECONFIG: join(folder, 'none') }
    const { status, stdout, stderr } = spawnSync('kubectl', [...access, ...args], {
      input,
      env,
      encoding: 'utf8',
    })
    return { isOk: status === 0, output: `${stdout}${stderr}` }
  }
  return { kubectl, servers }
}
