/**
 * Answers which keys may connect: the ZAP handler of a context (RFC 27 of ZeroMQ).
 *
 * libzmq asks it in the handshake of each keyed connection, and waits for the answer up to the
 * limit of the handshake. Where nothing answers, nothing is admitted: bindings enforce ZAP.
 */
import type { Router } from 'zeromq'
import { type BindingSecurity, isAdmitted } from '../../../common/ports/connection-security.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { nextIteration, readFrames } from './read-frames.ts'
import { systemError, toSystemError } from '../../../common/base/system-error.ts'
import { bindRouter } from './bind-router.ts'

/** Where libzmq looks for the handler of a context. */
export const ZAP_ENDPOINT = 'inproc://zeromq.zap.01'

const ZAP_VERSION = '1.0'
const KEY_BYTES = 32

/** For the endpoint of the handler before this one. */
const FREE_MS_MAX = 2_000

/** ZAP_DOMAIN takes 255 bytes: this leaves room for the number, and for a character cut in two. */
const NAME_BYTES_MAX = 200

/**
 * The handler of one context. It listens while there are keyed bindings; a context has one at most.
 *
 * A ROUTER, because a REP socket would ask for one answer at a time. A refused key is answered with
 * 400, which reaches the caller at once: 300, for "later", would leave it without an answer until
 * its handshake times out. Callers connect again in either case.
 */
export class ZapHandler {
  readonly #createRouter: () => Router
  readonly #released: (router: Router) => void
  readonly #bindings = new Map<string, BindingSecurity>()
  #nextBinding = 1
  #router: Router | undefined
  /** The latest opening or closing of the router. Each waits for the one before it. */
  #lastChange: Promise<void> = Promise.resolve()

  /** @param createRouter opens a socket in the context, or throws */
  constructor(createRouter: () => Router, released: (router: Router) => void) {
    this.#createRouter = createRouter
    this.#released = released
  }

  /**
   * Registers a binding before it listens.
   *
   * @returns its ZAP domain, which no other binding of the context has
   * @throws Error, with the code of its cause, where the handler cannot listen
   */
  async add(security: BindingSecurity): Promise<string> {
    const name = Buffer.from(security.domain).subarray(0, NAME_BYTES_MAX).toString()
    const domain = `${this.#nextBinding++} ${name}`
    this.#bindings.set(domain, security)
    try {
      await this.#queueChange()
    } catch (thrown) {
      this.#bindings.delete(domain)
      const { code = 'EIO', message } = toSystemError(thrown)
      const text = `the ZAP handler, which checks keys, cannot listen: ${message}`
      throw Object.assign(systemError(code, text), { cause: thrown })
    }
    return domain
  }

  /** Forgets a binding that no longer listens. */
  async remove(domain: string): Promise<void> {
    this.#bindings.delete(domain)
    await this.#queueChange().catch(() => undefined)
  }

  #queueChange(): Promise<void> {
    const change = this.#lastChange.then(() => this.#openOrClose())
    this.#lastChange = change.catch(() => undefined)
    return change
  }

  async #openOrClose(): Promise<void> {
    if (this.#bindings.size > 0) return this.#open()
    // Never unbound: that runs on a thread of its own while this one reads the socket, and libzmq
    // ends a process in which two threads use one socket.
    if (this.#router !== undefined) this.#close(this.#router)
    this.#router = undefined
  }

  async #open(): Promise<void> {
    if (this.#router !== undefined) return
    const router = this.#createRouter()
    try {
      await bindWhenFree(router)
    } catch (error) {
      this.#close(router)
      throw error
    }
    this.#router = router
    void this.#answer(router)
  }

  /** If its socket fails, keyed bindings admit nothing until the next one is added. */
  async #answer(router: Router): Promise<void> {
    const reply = async (request: readonly Buffer[]): Promise<void> =>
      router.send(this.#reply(request))
    // Rejects where the caller has left, and where the router was closed after the request came.
    await readFrames(router, (request) => void reply(request).catch(() => undefined))
    if (this.#router === router) this.#router = undefined
    this.#close(router)
  }

  #close(router: Router): void {
    router.close()
    this.#released(router)
  }

  /** A request that cannot be read is refused, with what it has as its number. */
  #reply(request: readonly Buffer[]): (Buffer | string)[] {
    const [routingId = '', delimiter = '', version = '', requestId = ''] = request
    const [domain = '', , , mechanism = '', publicKey = Buffer.alloc(0)] = request.slice(4)
    const isReadable =
      String(version) === ZAP_VERSION &&
      String(mechanism) === 'CURVE' &&
      publicKey.length === KEY_BYTES
    const binding = isReadable ? this.#bindings.get(String(domain)) : undefined
    // The application may keep the key: it must not be a view of a buffer of libzmq.
    const admitted = binding !== undefined && isAdmitted(binding, new Uint8Array(publicKey))
    const status = admitted ? ['200', 'OK'] : ['400', 'key not admitted']
    return [routingId, delimiter, ZAP_VERSION, requestId, ...status, '', '']
  }
}

/** libzmq frees the endpoint of a closed socket on another thread, a moment later. */
async function bindWhenFree(router: Router): Promise<void> {
  const deadlineMs = runtime.nowMs() + FREE_MS_MAX
  for (;;) {
    try {
      return await bindRouter(router, ZAP_ENDPOINT)
    } catch (error) {
      const isTaken = toSystemError(error).code === 'EADDRINUSE'
      if (!isTaken || runtime.nowMs() >= deadlineMs) throw error
    }
    await nextIteration()
  }
}
