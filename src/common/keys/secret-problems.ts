/** Error messages for invalid secrets. They never quote any part of the text. */
import { EXPECTED_CLUSTER_SECRET, SECRETS_MAX } from './cluster-secret.ts'
import { parseClusterSecret, parseClusterSecrets, splitSecrets } from './cluster-secret.ts'
import { KEY_CHARACTERS, parseKey } from './key-text.ts'

const EXPECTED_SECRET_KEY = `${KEY_CHARACTERS} characters of Z85, as written by rx-cluster keygen`

/** Returns the error message for an invalid secret key. */
export function secretKeyProblem(source: string, text: string): string {
  const advice =
    parseClusterSecrets(text) === undefined
      ? ''
      : ', which look like a cluster secret: use clusterSecret or clusterSecretFile'
  const problem = `${source} does not contain a valid secret key`
  return `${problem}: expected ${EXPECTED_SECRET_KEY}; got ${size(text)}${advice}`
}

/** Returns the error message for an invalid cluster secret. */
export function clusterSecretProblem(source: string, text: string): string {
  const parts = splitSecrets(text)
  const invalid = parts.findIndex((part) => parseClusterSecret(part) === undefined)
  if (parts.length > 1 && invalid < 0) {
    const found = parts.length > SECRETS_MAX ? `${parts.length} secrets` : 'the same secret twice'
    return `${source} contains ${found}: expected the secret to use, and at most one other to accept`
  }
  if (
    parts.length > 1 &&
    parts[invalid] !== '' &&
    parts.some((part) => parseClusterSecret(part) !== undefined)
  ) {
    return clusterSecretProblem(`item ${invalid + 1} of ${source}`, parts[invalid] as string)
  }
  const advice =
    parseKey(text) === undefined
      ? ''
      : ', which look like a node key: use secretKey or secretKeyFile'
  const expected = `expected ${EXPECTED_CLUSTER_SECRET}`
  const problem = `${source} does not contain a valid cluster secret`
  return `${problem}: ${expected}; got ${size(text)}${advice}`
}

function size(text: string): string {
  if (text.length === KEY_CHARACTERS && parseKey(text) === undefined) {
    return `${text.length} characters that are not Z85`
  }
  return text.length === 1 ? '1 character' : `${text.length} characters`
}
