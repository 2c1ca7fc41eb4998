/** The certificates of a running node, which are reloaded when their files change. */
import { type SecureContext, createSecureContext } from 'node:tls'
import { Observable, Subject, share } from 'rxjs'
import { type CredentialSource, type Credentials } from '../../../common/keys/read-credentials.ts'
import { readCredentials } from '../../../common/keys/read-credentials.ts'
import { contextOptionsOf } from '../../../common/keys/trial-handshake.ts'
import { expiryWarning } from '../../../common/model/certificate-expiry.ts'
import type { CertificateStats } from '../../../common/model/stats.ts'
import { ErrorReports } from '../../../common/ports/facilities/error-reports.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import { toSystemError } from '../../../common/base/system-error.ts'
import { wallMs } from './handshake.ts'

/**
 * Polls the certificate files, because file watchers miss changes on network disks, and the symlink
 * swap of a Kubernetes Secret.
 */
export class LiveCredentials {
  /** Emits when a CA is no longer trusted: every connection must be authenticated again. */
  readonly distrusted = new Subject<void>()
  /** Emits new credentials. The files are read only while it has a subscriber. */
  readonly reloads: Observable<Credentials>
  current: Credentials
  context: SecureContext
  readonly #source: CredentialSource
  readonly #warn: (message: string) => void
  readonly #reports: ErrorReports
  #lastProblem: string | undefined
  #reloadError: string | undefined

  constructor(
    source: CredentialSource,
    initial: Credentials,
    reloadMs: number,
    warn: (message: string) => void,
  ) {
    this.#source = source
    this.#warn = warn
    this.#reports = new ErrorReports({ warn })
    this.current = initial
    this.#warnOfExpiry()
    this.context = createSecureContext(contextOptionsOf(initial))
    this.reloads = new Observable<Credentials>((subscriber) => {
      const poll = async (): Promise<void> => {
        await this.#reload((credentials) => subscriber.next(credentials))
        if (!subscriber.closed) timer.refresh()
      }
      const timer = runtime.setTimeout(() => void poll(), reloadMs)
      return () => runtime.clearTimeout(timer)
    }).pipe(share())
  }

  stats(): CertificateStats {
    const { expiresAtMs, caExpiresAtMs, warnsAtMs, caWarnsAtMs } = this.current
    return { expiresAtMs, caExpiresAtMs, warnsAtMs, caWarnsAtMs, reloadError: this.#reloadError }
  }

  async #reload(onChange: (credentials: Credentials) => void): Promise<void> {
    const former = this.current
    try {
      const next = await readCredentials(this.#source, wallMs(), former)
      if (next !== former) this.context = createSecureContext(contextOptionsOf(next))
      this.current = next
      this.#lastProblem = this.#reloadError = undefined
    } catch (error) {
      this.#report(toSystemError(error).message)
    }
    this.#warnOfExpiry()
    if (this.current === former) return
    onChange(this.current)
    if (former.ca.some((ca) => !this.current.ca.includes(ca))) this.distrusted.next()
  }

  #warnOfExpiry(): void {
    const warning = expiryWarning(this.current, wallMs())
    if (warning) this.#reports.warnOnce(warning, `node ${this.#source.pid}: ${warning}`)
  }

  /**
   * Reports a reload error only if it occurs twice in a row, because a certificate and its key
   * briefly mismatch while they are replaced.
   */
  #report(problem: string): void {
    if (problem === this.#lastProblem && problem !== this.#reloadError) {
      this.#reloadError = problem
      this.#warn(`node ${this.#source.pid} is keeping its current certificates: ${problem}`)
    }
    this.#lastProblem = problem
  }
}
