// @ts-check
/** The confidence interval of a ratio that was measured in independent rounds. */

/** Student's t for 95 %, from one degree of freedom on. */
const T_95 = [12.71, 4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.2, 2.18, 2.16, 2.14]

/**
 * Returns the geometric mean, by which twice and half as fast cancel out, and its 95 % interval. A
 * single round has no interval.
 *
 * @param {readonly number[]} ratios
 * @returns {{ ratio: number, interval: number[] | null }}
 */
export function estimateRatio(ratios) {
  const logs = ratios.map(Math.log)
  const mean = logs.reduce((sum, one) => sum + one) / logs.length
  const freedom = logs.length - 1
  if (freedom === 0) return { ratio: toRatio(mean), interval: null }
  const variance = logs.reduce((sum, one) => sum + (one - mean) ** 2, 0) / freedom
  const margin = (T_95[freedom - 1] ?? 1.96 + 2.5 / freedom) * Math.sqrt(variance / logs.length)
  return { ratio: toRatio(mean), interval: [mean - margin, mean + margin].map(toRatio) }
}

function toRatio(/** @type {number} */ log) {
  return Math.round(Math.exp(log) * 1_000) / 1_000
}
