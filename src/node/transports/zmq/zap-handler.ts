/**
 * The ZAP (ZeroMQ Authentication Protocol, RFC 27) handler, which decides which public keys may
 * connect.
 *
 * libzmq asks it during the handshake of each keyed connection, and waits for the answer until the
 * handshake times out. Bindings enforce ZAP, so nothing is admitted if no handler answers.
 */
import type { Router } from 'zeromq'
import { type BindingSecurity, isAdmitted } from '../../../common/ports/connection-security.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { nextIteration, readFrames } from './read-frames.ts'
import { systemError, toSystemError } from '../../../common/base/system-error.ts'
import { bindRouter } from './bind-router.ts'

/** The well-known endpoint at which libzmq looks for a context's ZAP handler. */
export const ZAP_ENDPOINT = 'inproc://zeromq.zap.01'

const ZAP_VERSION = '1.0'
const KEY_BYTES = 32

/** How long to wait for the previous ZAP handler's endpoint to become free. */
const FREE_MS_MAX = 2_000

/**
 * The most bytes of a binding's name in its ZAP domain. The limit of 255 must also fit a sequence
 * number, and the replacement of a truncated character.
 */
const NAME_BYTES_MAX = 200

/**
 * The ZAP handler of one ZeroMQ context. A context has at most one, which listens while there are
 * bindings with keys.
 *
 * It uses a ROUTER, because a REP socket handles only one request at a time. A refused key gets
 * status 400, which reaches the caller at once. Status 300 (temporary error) would leave the caller
 * waiting until its handshake times out. Callers reconnect in either case.
 */
export class ZapHandler {
  readonly #createRouter: () => Router
  readonly #released: (router: Router) => void
  readonly #bindings = new Map<string, BindingSecurity>()
  #nextBinding = 1
  #router: Router | undefined
  /**
   * The promise of the latest operation that opens or closes the router. Each operation waits for
   * the previous one.
   */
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
   * @throws Error if the handler cannot listen, with the code of the cause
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
    // Close the router instead of unbinding it. `unbind` runs on another thread while this one
    // reads the socket, and libzmq aborts if two threads use one socket.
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

  /**
   * Answers ZAP requests until the socket closes. If it fails, bindings with keys admit nobody
   * until the next binding is added.
   */
  async #answer(router: Router): Promise<void> {
    const reply = async (request: readonly Buffer[]): Promise<void> =>
      router.send(this.#reply(request))
    // Ignore a failed reply, which means that the caller has left, or that the router was closed
    // after the request arrived.
    await readFrames(router, (request) => void reply(request).catch(() => undefined))
    if (this.#router === router) this.#router = undefined
    this.#close(router)
  }

  #close(router: Router): void {
    router.close()
    this.#released(router)
  }

  /**
   * Builds the reply to a ZAP request. A malformed request is refused, with whatever request id it
   * has.
   */
  #reply(request: readonly Buffer[]): (Buffer | string)[] {
    const [routingId = '', delimiter = '', version = '', requestId = ''] = request
    const [domain = '', , , mechanism = '', publicKey = Buffer.alloc(0)] = request.slice(4)
    const isReadable =
      String(version) === ZAP_VERSION &&
      String(mechanism) === 'CURVE' &&
      publicKey.length === KEY_BYTES
    const binding = isReadable ? this.#bindings.get(String(domain)) : undefined
    // Copy the key, because the application may keep it, and it must not be a view of libzmq's
    // buffer.
    const admitted = binding !== undefined && isAdmitted(binding, new Uint8Array(publicKey))
    const status = admitted ? ['200', 'OK'] : ['400', 'key not admitted']
    return [routingId, delimiter, ZAP_VERSION, requestId, ...status, '', '']
  }
}

/**
 * Binds the ZAP endpoint, and retries while it is in use, because libzmq frees a closed socket's
 * endpoint a moment later on another thread.
 */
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
