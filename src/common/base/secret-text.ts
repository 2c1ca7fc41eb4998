/** Recognizes secrets in texts, so that no error message repeats one that was passed by mistake. */

const CLUSTER_SECRET = 'rxcs1_'
/** The length of a key in Z85. The secret of a cluster is longer. */
const KEY_CHARACTERS = 40
/** An upper bound on the length of any secret. */
const SECRET_CHARACTERS_MAX = 50
/**
 * Matches 40 or more consecutive Z85 or base64url characters. Any other character, such as a quote
 * or a space, cannot be part of a secret.
 */
const RUNS = /[\w.\-:+=^!/*?&<>()[\]{}@%$#]{40,}/g
/**
 * Matches capital letters and unusual punctuation. They make up half of a random key, but are rare
 * in paths and addresses.
 */
const RARE_IN_PATHS = /[^a-z\d/._:-]/g
/**
 * A run of 40 characters with a slash counts as a path if at most this many of them match
 * `RARE_IN_PATHS`. Only one in a million such keys has this few.
 */
const RARE_IN_PATH_MAX = 7
/**
 * A run of 40 characters without a slash counts as a directory or host name if at most this many of
 * them match `RARE_IN_PATHS`.
 */
const RARE_IN_NAME_MAX = 2

/**
 * Returns whether a text may contain a node's secret key or a cluster secret at any position.
 * Public keys look the same, so they match too. It takes linear time.
 */
export function looksSecret(text: string): boolean {
  return text.includes(CLUSTER_SECRET) || (text.match(RUNS) ?? []).some(mayContainKey)
}

/** Returns whether the first `length` characters of a text may contain a part of a secret. */
export function startLooksSecret(text: string, length: number): boolean {
  return looksSecret(text.slice(0, length + SECRET_CHARACTERS_MAX))
}

/** Returns the placeholder that is shown instead of a possible secret. */
export function describeHidden(text: string): string {
  return `a string of ${text.length} characters, hidden as a possible secret`
}

/** Replaces possible secrets in a text with a placeholder. A leading `--option=` is kept. */
export function hideSecrets(text: string): string {
  return text.replace(RUNS, (run) => {
    const [option = ''] = /^--[\w-]+=/.exec(run) ?? []
    return looksSecret(run) ? `${option}(${describeHidden(run.slice(option.length))})` : run
  })
}

/** Returns whether any 40 consecutive characters look more like a random key than like a path. */
function mayContainKey(run: string): boolean {
  for (let start = 0; start + KEY_CHARACTERS <= run.length; start++) {
    const part = run.slice(start, start + KEY_CHARACTERS)
    const rare = part.match(RARE_IN_PATHS)?.length ?? 0
    if (rare > (part.includes('/') ? RARE_IN_PATH_MAX : RARE_IN_NAME_MAX)) return true
  }
  return false
}
