/** One instance of a service that a deployment file describes, on a loopback address. */
import { spawnSync } from 'node:child_process'
import { Readable } from 'node:stream'
import type { ReadableStream } from 'node:stream/web'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Program } from '../../../tools/harness/program.js'
import { setTimeout as sleep } from 'node:timers/promises'

const FOLDER = fileURLToPath(new URL('../../../examples/deploy/', import.meta.url))
const PRELOAD = new URL('../../../tools/harness/use-name-server.js', import.meta.url).href
const POLL_MS = 50

/** The user of the recipes. Undefined if the tests are unprivileged themselves. */
export const USER = process.getuid?.() === 0 ? serviceUser() : undefined

function serviceUser() {
  const user = { uid: 1_000, gid: 1_000 }
  const check = ['--check', `${FOLDER}express.js`]
  if (spawnSync(process.execPath, check, user).status === 0) return user
  console.warn('The recipes run as root: no other user can read Node.js or this checkout.')
  return undefined
}

/** How the process ended. */
export interface Ended {
  readonly code: number | null
  readonly milliseconds: number
  /** Its last line: what it has published, and lost. */
  readonly published: number
  readonly deadLetters: readonly unknown[]
}

/** An event as the clients of an instance get it. */
export interface PostedEvent {
  readonly pid: number
  readonly msg: { readonly index: number }
}

/** A running instance. */
export class Instance extends Program {
  readonly #host: string

  /** @param command of the file, whose first word is `node` */
  constructor(command: readonly string[], host: string, variables: NodeJS.ProcessEnv) {
    const env = { ...process.env, HOST: host, POD_IP: host, ...variables }
    const [, ...args] = command
    const imports = variables['NAME_SERVER'] === undefined ? [] : ['--import', PRELOAD]
    super([process.execPath, ...imports, ...args], { cwd: FOLDER, env, ...USER })
    this.#host = host
  }

  url(path: string): string {
    return `http://${this.#host}:8080${path}`
  }

  /** Waits until its readiness probe succeeds. */
  async ready(path = '/readyz'): Promise<void> {
    while (!(await this.isOk(path))) {
      if (this.child.exitCode !== null) throw new Error(`it has ended: ${this.output}`)
      await sleep(POLL_MS)
    }
  }

  /** Waits until this many of its links are up. */
  async connected(count: number): Promise<void> {
    const health = async (): Promise<{ readonly up: number }> =>
      (await fetch(this.url('/readyz'))).json() as Promise<{ readonly up: number }>
    while ((await health()).up < count) await sleep(POLL_MS)
  }

  async isOk(path: string): Promise<boolean> {
    return fetch(this.url(path)).then(
      ({ ok }) => ok,
      () => false,
    )
  }

  /** Reads its events until it closes. @returns when it reads */
  async events(take: (event: PostedEvent) => void, onGap = () => {}): Promise<void> {
    const { body } = await fetch(this.url('/events'))
    const input = Readable.fromWeb(body as ReadableStream)
    const lines = createInterface({ input })
    // A test that has failed kills the instance.
    for (const one of [input, lines]) one.on('error', () => undefined)
    lines.on('line', (line) => {
      if (line.startsWith('data: ')) take(JSON.parse(line.slice(6)) as PostedEvent)
      else if (line === 'event: gap') onGap()
    })
  }

  async post(message: unknown): Promise<boolean> {
    const headers = { 'content-type': 'application/json' }
    const body = JSON.stringify(message)
    return fetch(this.url('/events'), { method: 'POST', headers, body }).then(
      ({ status }) => status === 202,
      () => false,
    )
  }

  /** Ends it as an orchestrator does. */
  async terminate(): Promise<Ended> {
    const startMs = performance.now()
    const { code } = await this.kill('SIGTERM')
    const last = /^\{"type":"closed".*$/m.exec(this.output)?.[0]
    if (last === undefined) throw new Error(`it has not drained: ${this.output}`)
    return { ...(JSON.parse(last) as Ended), code, milliseconds: performance.now() - startMs }
  }
}
