/**
 * Reconstructs a certificate chain, to find when it expires or why OpenSSL refused it. OpenSSL
 * alone decides what is trusted.
 */
import type { X509Certificate } from 'node:crypto'
import { describeText } from '../base/describe-value.ts'

const SERVER_AND_CLIENT_AUTH = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']
/**
 * The DER encoding of the name constraints OID (2.5.29.30), an extension that `X509Certificate`
 * does not decode.
 */
const NAME_CONSTRAINTS = Buffer.from([0x06, 0x03, 0x55, 0x1d, 0x1e])
const NAME_SHOWN_MAX = 100
/** The most chains to try, which bounds the search if CAs cross-sign each other. */
const CHAINS_MAX = 64

/** A leaf certificate, followed by its issuing CAs in order. */
export type Chain = readonly [X509Certificate, ...X509Certificate[]]

/**
 * Returns the chain that was most likely intended. It prefers a trusted chain, then one that is
 * valid now, and then the latest expiry.
 */
export function bestChain(
  leaf: X509Certificate,
  intermediates: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  nowMs: number,
): Chain {
  const candidates = [...trusted, ...intermediates]
  const open: Chain[] = [[leaf]]
  const complete: Chain[] = []
  for (let chain = open.pop(); chain && complete.length < CHAINS_MAX; chain = open.pop()) {
    const top = topOf(chain)
    const isAnchored = trusted.includes(top) && isRoot(top)
    const issuers = isAnchored ? [] : candidates.filter((ca) => isIssuer(ca, top))
    const next = issuers.filter((ca) => !chain.includes(ca))
    if (next.length === 0) complete.push(chain)
    for (const ca of next) open.push([...chain, ca])
  }
  const rankOf = (chain: Chain): number =>
    2 * Number(trusted.includes(topOf(chain)) && isRoot(topOf(chain))) +
    Number(chain.every((one) => timeProblem(one, nowMs) === undefined))
  complete.sort((a, b) => rankOf(b) - rankOf(a) || caExpiryOf(b) - caExpiryOf(a))
  return complete[0] ?? [leaf]
}

/** Returns the last certificate of a chain. */
export function topOf(chain: Chain): X509Certificate {
  return chain.at(-1) ?? chain[0]
}

/** Returns whether a certificate is self-signed. */
export function isRoot(certificate: X509Certificate): boolean {
  return isIssuer(certificate, certificate)
}

/** Returns whether a CA has signed a certificate. */
export function isIssuer(ca: X509Certificate, certificate: X509Certificate): boolean {
  return certificate.issuer === ca.subject && certificate.verify(ca.publicKey)
}

/** Returns the earliest expiry time of a chain's CAs, or the leaf's if the chain has no CA. */
export function caExpiryOf([leaf, ...cas]: Chain): number {
  return Math.min(...(cas.length > 0 ? cas : [leaf]).map(({ validTo }) => Date.parse(validTo)))
}

/** Quotes a subject or issuer safely for an error message, because a peer may have chosen it. */
export function quoteName(name: string | undefined): string {
  return describeText(name?.replaceAll('\n', ', ') ?? '', NAME_SHOWN_MAX)
}

/** Returns why a certificate is not valid now, as in "expired at …". */
export function timeProblem(certificate: X509Certificate, nowMs: number): string | undefined {
  const [from, to] = [new Date(certificate.validFrom), new Date(certificate.validTo)]
  if (nowMs >= to.getTime()) return `expired at ${to.toISOString()}: renew it`
  if (nowMs < from.getTime()) return `is not valid before ${from.toISOString()}: check the clock`
  return undefined
}

/** Returns why the extended key usage of a certificate does not suit a node. */
export function usageProblem({ keyUsage }: X509Certificate): string | undefined {
  if (SERVER_AND_CLIENT_AUTH.every((usage) => keyUsage?.includes(usage) ?? true)) return undefined
  return 'must allow both serverAuth and clientAuth, because a node is both a server and a client'
}

/**
 * Finds the first CA in a chain that has a problem, and describes that problem.
 *
 * @param code the code of OpenSSL's error. Node.js reports a violated name constraint as
 *   `UNSPECIFIED`.
 */
export function caProblem(
  [, ...cas]: Chain,
  code: string | undefined,
  nowMs: number,
): { readonly name: string; readonly problem: string } | undefined {
  for (const ca of cas) {
    const isConstrained = code === 'UNSPECIFIED' && ca.raw.includes(NAME_CONSTRAINTS)
    const problem =
      timeProblem(ca, nowMs) ??
      usageProblem(ca) ??
      (ca.ca ? undefined : 'cannot sign certificates: it needs CA:TRUE and keyCertSign') ??
      (isConstrained
        ? 'has name constraints: issue certificates for permitted names, and map those names to ' +
          'pids with tls.identity'
        : undefined)
    if (problem !== undefined) return { name: quoteName(ca.subject), problem }
  }
  return undefined
}
