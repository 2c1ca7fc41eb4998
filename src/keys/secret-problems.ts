/** Describes texts that are no secret, without any part of them. */
import { EXPECTED_CLUSTER_SECRET, parseClusterSecret } from './cluster-secret.ts'
import { KEY_CHARACTERS, parseKey } from './key-text.ts'

const EXPECTED_SECRET_KEY = `${KEY_CHARACTERS} characters of Z85, as written by rx-cluster keygen`

/** Describes a text that is no secret key. */
export function secretKeyProblem(source: string, text: string): string {
  const advice =
    parseClusterSecret(text) === undefined
      ? ''
      : ', which is a cluster secret: use clusterSecret or clusterSecretFile'
  return `${source} has no secret key: expected ${EXPECTED_SECRET_KEY}; got ${size(text)}${advice}`
}

/** Describes a text that is no secret of a cluster. */
export function clusterSecretProblem(source: string, text: string): string {
  const advice =
    parseKey(text) === undefined ? '' : ', which is a node key: use secretKey or secretKeyFile'
  const expected = `expected ${EXPECTED_CLUSTER_SECRET}`
  return `${source} has no cluster secret: ${expected}; got ${size(text)}${advice}`
}

function size(text: string): string {
  if (text.length === KEY_CHARACTERS && parseKey(text) === undefined) {
    return `${text.length} characters that are not Z85`
  }
  return text.length === 1 ? '1 character' : `${text.length} characters`
}
