/** Three nodes under load or four instances, `rx-cluster dashboard`, and its page in Chromium. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createCertificate, issuerIn } from '../../../dist/cli/certificate-files.js'
import { nameOfNode } from '../../../dist/keys/certificate-names.js'
import { nodeCertificates } from '../../harness/certificates.js'
import { freePorts } from '../../harness/ports.js'
import { parseMetrics } from './alerts.js'
import { Instances } from './instances.js'

export const PIDS = [1, 2, 3]
const DASHBOARD_PID = 9
const CLUSTER = 'shop'
const MAIN = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
/** The screen of a small laptop. */
const VIEWPORT = { width: 1_366, height: 768 }

/** @returns {string | undefined} */
export function chromiumPath() {
  return process.env.PATH?.split(delimiter)
    .map((folder) => join(folder, 'chromium'))
    .find(existsSync)
}

/**
 * @param {string} folder
 * @returns {string[]} a command under which the folder is a small disk, which ends with the process
 */
function onSmallDisk(folder) {
  return [
    'unshare',
    '-rm',
    'sh',
    '-c',
    'mount -t tmpfs -o size=48m tmpfs "$0" && exec "$@"',
    folder,
  ]
}

/** @returns {boolean} */
export function canMount() {
  const [command, ...args] = onSmallDisk(tmpdir())
  return spawnSync(command, [...args, 'true']).status === 0
}

export class WatchedCluster {
  directory
  /** Nothing listens there, until a twin does. */
  spareEndpoint = ''
  /** Present if the problem needs instances. @type {Instances | undefined} */
  instances
  #needs
  #harness
  #config
  /** By the label `instance`. A node is missing while it restarts. */
  #nodes = new Map()
  #dashboard
  #browser
  #page

  /**
   * @param {string} directory
   * @param {'small-disk' | 'tls' | 'instances' | 'dns' | undefined} needs
   */
  constructor(directory, needs) {
    this.directory = directory
    this.#needs = needs
  }

  /** @param {any} harness */
  async start(harness) {
    if (this.#needs === 'instances' || this.#needs === 'dns') return this.#startInstances(harness)
    const pids = [...PIDS, DASHBOARD_PID]
    const isTls = this.#needs === 'tls'
    const ports = await freePorts(pids.length + 1)
    const endpoints = ports.map((port) => `${isTls ? 'tls' : 'tcp'}://127.0.0.1:${port}`)
    const peers = pids.map((pid, index) => {
      return { pid, endpoint: endpoints[index], ...(pid === DASHBOARD_PID && { occasional: true }) }
    })
    const tls = isTls ? await nodeCertificates(this.directory, CLUSTER, pids) : undefined
    this.#harness = harness
    this.#config = { cluster: CLUSTER, peers, ...(tls && { tls }) }
    this.spareEndpoint = endpoints.at(-1)
    await Promise.all(PIDS.map((pid) => this.#startNode(pid)))
    await Promise.all(PIDS.map((pid) => this.#untilReady(pid)))
    for (const node of this.#nodes.values()) await node.ask('load')
    const file = join(this.directory, 'cluster.json')
    await writeFile(file, JSON.stringify(this.#config))
    return this.#openDashboard([file], [])
  }

  /** @param {any} harness */
  async #startInstances(harness) {
    const instances = (this.instances = new Instances(this.directory, this.#needs === 'dns'))
    await instances.start(harness)
    instances.children.forEach((child, index) => this.#nodes.set(`node-${index + 1}`, child))
    await this.#openDashboard(instances.target, instances.through)
  }

  /** @param {number} pid */
  node(pid) {
    return this.#nodes.get(`node-${pid}`)
  }

  /** @param {number} pid */
  async restart(pid) {
    const node = this.node(pid)
    this.#nodes.delete(`node-${pid}`)
    await node.close()
    await this.#startNode(pid)
    await this.#untilReady(pid)
    await this.node(pid).ask('load')
  }

  /** Kills a node, and starts it again. @param {number} pid */
  async crash(pid) {
    const node = this.node(pid)
    this.#nodes.delete(`node-${pid}`)
    await node.kill()
    await this.#startNode(pid)
    await this.#untilReady(pid)
  }

  /** Lets a node dial a peer at an address where nothing listens, or again at the right one. @param {number} pid @param {number} peer @param {boolean} isCut */
  setCut(pid, peer, isCut) {
    const right = this.#config.peers.find((one) => one.pid === peer).endpoint
    return this.node(pid).ask('move', { pid: peer, endpoint: isCut ? this.spareEndpoint : right })
  }

  /** Starts a second process with the pid of a node, at another address. @param {number} pid */
  async startTwin(pid) {
    const endpoint = this.spareEndpoint
    const peers = this.#config.peers.map((peer) => (peer.pid === pid ? { pid, endpoint } : peer))
    const settings = { pid, config: { ...this.#config, peers } }
    this.#nodes.set('twin', await this.#harness.start('twin', './visible/node.js', settings))
  }

  /**
   * Replaces the certificate of a running node.
   *
   * @param {number} pid
   * @param {number} days
   */
  async issueCertificate(pid, days) {
    const files = {
      certFile: join(this.directory, 'new.crt'),
      keyFile: join(this.directory, 'new.key'),
    }
    const extensions = [
      'extendedKeyUsage=serverAuth,clientAuth',
      `subjectAltName=URI:${nameOfNode(CLUSTER, pid)}`,
    ]
    const issuer = issuerIn(this.directory)
    await createCertificate({ ...files, commonName: `node ${pid}`, days, extensions, issuer })
    for (const [key, path] of Object.entries(files)) {
      await rename(path, this.#config.tls[key].replace('{pid}', pid))
    }
  }

  /** @returns {Promise<import('./alerts.js').Scrape>} */
  async scrape() {
    const read = async ([instance, node]) => {
      try {
        return parseMetrics(await node.ask('metrics'), instance)
      } catch (error) {
        // A node that has ended for its restart has no metrics.
        if (this.#nodes.get(instance) === node) throw error
        return []
      }
    }
    const all = await Promise.all([...this.#nodes].map(read))
    return { atMs: Date.now(), values: new Map(all.flat()) }
  }

  /** @returns {Promise<string[]>} the sentences of the problems that need no scrolling */
  firstScreen() {
    return this.#page.locator('[aria-label=Problems] p').evaluateAll((all) =>
      all
        .filter((one) => {
          const { left, top, height } = one.getBoundingClientRect()
          return one.contains(one.ownerDocument.elementFromPoint(left + 2, top + height - 2))
        })
        .map((one) => one.innerText.trim()),
    )
  }

  /** @param {string} name */
  async screenshot(name) {
    const folder = process.env.SCREENSHOTS
    if (folder) await this.#page.screenshot({ path: join(folder, `${name}.png`), fullPage: true })
  }

  async end() {
    this.#dashboard?.kill('SIGKILL')
    await this.#browser?.close()
    this.instances?.close()
  }

  async #startNode(pid) {
    const folder = join(this.directory, `${pid}`)
    await mkdir(folder, { recursive: true })
    const command = pid === 3 && this.#needs === 'small-disk' ? onSmallDisk(folder) : []
    const settings = { pid, config: this.#config, folder }
    const node = await this.#harness.start(
      `node ${pid}`,
      './visible/node.js',
      settings,
      undefined,
      command,
    )
    this.#nodes.set(`node-${pid}`, node)
  }

  async #untilReady(pid) {
    while (!(await this.node(pid).ask('isReady'))) await sleep(100)
  }

  /**
   * @param {string[]} target the arguments that name the cluster
   * @param {string[]} through a command that runs the dashboard and its browser
   */
  async #openDashboard(target, through) {
    const [command, ...args] = [
      ...through,
      process.execPath,
      MAIN,
      'dashboard',
      ...target,
      '--port',
      '0',
      '--json',
    ]
    const dashboard = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    this.#dashboard = dashboard
    const kill = () => dashboard.kill('SIGKILL')
    process.once('exit', kill)
    dashboard.once('exit', () => process.off('exit', kill))
    const [line] = await once(createInterface(dashboard.stdout), 'line')
    const { chromium } = await import('playwright-core')
    const executablePath = join(this.directory, 'browser')
    const script = `#!/bin/sh\nexec ${through.join(' ')} '${chromiumPath()}' "$@"\n`
    await writeFile(executablePath, script, { mode: 0o700 })
    this.#browser = await chromium.launch({ executablePath })
    this.#page = await this.#browser.newPage({ viewport: VIEWPORT, reducedMotion: 'reduce' })
    await this.#page.goto(JSON.parse(line).url)
  }
}
