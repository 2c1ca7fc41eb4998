/** The rule by which `check`, a running node and `health` warn that a certificate ends. */
import type { CertificateStats } from './stats.ts'

/** Leaves time for a renewal by hand, also across a holiday. */
const NOTICE_MAX_MS = 14 * 86_400_000
/** Tools such as cert-manager renew when a third is left, so a fifth means that they have failed. */
const NOTICE_SHARE = 1 / 5

/** Returns when the warnings about a certificate begin. */
export function warningTimeOf(validFromMs: number, validToMs: number): number {
  return validToMs - Math.min(NOTICE_MAX_MS, Math.round((validToMs - validFromMs) * NOTICE_SHARE))
}

/** Returns the earlier end among a certificate and its CA, of those whose end is near. */
export function nearExpiry(
  { expiresAtMs, caExpiresAtMs, warnsAtMs, caWarnsAtMs }: CertificateStats,
  nowMs: number,
): { readonly isOfCa: boolean; readonly atMs: number } | undefined {
  // A node of an earlier release reports only the ends.
  const isNear = nowMs >= (warnsAtMs ?? expiresAtMs - NOTICE_MAX_MS)
  const isCaNear = nowMs >= (caWarnsAtMs ?? caExpiresAtMs - NOTICE_MAX_MS)
  const isOfCa = isCaNear && (!isNear || caExpiresAtMs < expiresAtMs)
  return isNear || isOfCa ? { isOfCa, atMs: isOfCa ? caExpiresAtMs : expiresAtMs } : undefined
}

/** Returns the warning about a near end, if there is one. */
export function expiryWarning(times: CertificateStats, nowMs: number): string | undefined {
  const near = nearExpiry(times, nowMs)
  if (near === undefined) return undefined
  const end = `expires at ${new Date(near.atMs).toISOString()}`
  return near.isOfCa ? `the CA ${end}: replace it` : `the certificate ${end}: renew it`
}
