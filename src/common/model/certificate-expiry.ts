/**
 * Decides when to warn that a certificate will expire. The `check` command, a running node and
 * `health` all use this rule.
 */
import type { CertificateStats } from './stats.ts'

/**
 * The longest warning period: 14 days, which leaves time for a manual renewal even over a holiday.
 */
const NOTICE_MAX_MS = 14 * 86_400_000
/**
 * Warn when this fraction of the certificate's lifetime is left. Tools such as cert-manager renew
 * at a third, so reaching a fifth means that renewal has failed.
 */
const NOTICE_SHARE = 1 / 5

/** Returns the time from which to warn that a certificate will expire. */
export function warningTimeOf(validFromMs: number, validToMs: number): number {
  return validToMs - Math.min(NOTICE_MAX_MS, Math.round((validToMs - validFromMs) * NOTICE_SHARE))
}

/**
 * Returns the expiry to warn about now: the certificate's or its CA's, and the earlier one if both
 * are near. Returns undefined if neither is near.
 */
export function nearExpiry(
  { expiresAtMs, caExpiresAtMs, warnsAtMs, caWarnsAtMs }: CertificateStats,
  nowMs: number,
): { readonly isOfCa: boolean; readonly atMs: number } | undefined {
  // Fall back to the longest warning period, because a user's transport may report only the expiry
  // times.
  const isNear = nowMs >= (warnsAtMs ?? expiresAtMs - NOTICE_MAX_MS)
  const isCaNear = nowMs >= (caWarnsAtMs ?? caExpiresAtMs - NOTICE_MAX_MS)
  const isOfCa = isCaNear && (!isNear || caExpiresAtMs < expiresAtMs)
  return isNear || isOfCa ? { isOfCa, atMs: isOfCa ? caExpiresAtMs : expiresAtMs } : undefined
}

/** Returns a warning if the certificate or its CA expires soon. */
export function expiryWarning(times: CertificateStats, nowMs: number): string | undefined {
  const near = nearExpiry(times, nowMs)
  if (near === undefined) return undefined
  const end = `expires at ${new Date(near.atMs).toISOString()}`
  return near.isOfCa ? `the CA ${end}: replace it` : `the certificate ${end}: renew it`
}
