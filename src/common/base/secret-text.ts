/** Recognizes secrets in texts, so that no error message repeats one that was passed by mistake. */

const CLUSTER_SECRET = 'rxcs1_'
/** The length of a key in Z85. The secret of a cluster is longer. */
const KEY_CHARACTERS = 40
/** What is at least as long as any secret. */
const SECRET_CHARACTERS_MAX = 50
/** The characters of Z85 and of base64url. Quotes, white space and others end a secret. */
const RUNS = /[\w.\-:+=^!/*?&<>()[\]{}@%$#]{40,}/g
/** Capitals and signs: half of a key, and few characters of a path or an address. */
const RARE_IN_PATHS = /[^a-z\d/._:-]/g
/** One key of a million that contain a slash has no more of them. */
const RARE_IN_PATH_MAX = 7
/** A directory or a host whose name is as long as a key. */
const RARE_IN_NAME_MAX = 2

/**
 * Returns whether a text may contain the secret of a node or of a cluster, wherever it stands in
 * the text. A public key looks the same. The cost is that of the length of the text.
 */
export function looksSecret(text: string): boolean {
  return text.includes(CLUSTER_SECRET) || (text.match(RUNS) ?? []).some(mayContainKey)
}

/** Returns whether the first `length` characters of a text may contain a part of a secret. */
export function startLooksSecret(text: string, length: number): boolean {
  return looksSecret(text.slice(0, length + SECRET_CHARACTERS_MAX))
}

/** Describes a text that is not shown. */
export function describeHidden(text: string): string {
  return `a string of ${text.length} characters, hidden as a possible secret`
}

/** Replaces what may be a secret in a text. The name of an option in front of it stays. */
export function hideSecrets(text: string): string {
  return text.replace(RUNS, (run) => {
    const [option = ''] = /^--[\w-]+=/.exec(run) ?? []
    return looksSecret(run) ? `${option}(${describeHidden(run.slice(option.length))})` : run
  })
}

/** Returns whether any 40 characters in a row are too irregular for a path. */
function mayContainKey(run: string): boolean {
  for (let start = 0; start + KEY_CHARACTERS <= run.length; start++) {
    const part = run.slice(start, start + KEY_CHARACTERS)
    const rare = part.match(RARE_IN_PATHS)?.length ?? 0
    if (rare > (part.includes('/') ? RARE_IN_PATH_MAX : RARE_IN_NAME_MAX)) return true
  }
  return false
}
