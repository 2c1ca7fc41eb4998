/** Secrets in files and variables: permissions, symbolic links, and messages without any secret. */
import { beforeEach, describe, expect, it } from 'vitest'
import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises'
import { ClusterError } from '../../../src/common/model/cluster-error.ts'
import type { SecretSources } from '../../../src/common/keys/read-secrets.ts'
import { execFileSync } from 'node:child_process'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateClusterSecret, parseClusterSecret, parseClusterSecrets } from '../../../src/common/keys/cluster-secret.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import { inspect } from 'node:util'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { readSecrets } from '../../../src/common/keys/read-secrets.ts'
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { IS_WINDOWS } from '../../support/windows.ts'

const KEY = formatKey(generateKeyPair().secretKey)
const SHARED = generateClusterSecret()
const IS_ROOT = process.getuid?.() === 0

let directory: string
beforeEach(() => void (directory = tempFolder()))

async function fileWith(text: string, mode = 0o600): Promise<string> {
  const path = join(directory, `key-${mode}`)
  await writeFile(path, text)
  await chmod(path, mode)
  return path
}

async function errorOf(
  sources: SecretSources,
  variables: Readonly<Record<string, string>> = {},
): Promise<ClusterError> {
  const error: unknown = await readSecrets(sources, variables).catch((caught: unknown) => caught)
  if (!(error instanceof ClusterError)) throw new Error('no ClusterError')
  // No part of a secret, wherever an error may show one: message, issues, stack and cause.
  const text = inspect(error, { depth: 5 })
  for (const secret of [KEY, SHARED]) {
    for (let at = 0; at + 8 <= secret.length; at++) {
      expect(text.replaceAll('"rxcs1_" followed', '')).not.toContain(secret.slice(at, at + 8))
    }
  }
  return error
}

describe('a file with a secret', () => {
  it.each([0o400, 0o440, 0o600, 0o640, 0o700])('with the mode %o is read', async (mode) => {
    expect(await readSecrets({ secretKeyFile: await fileWith(KEY, mode) }, {})).toEqual({
      secretKey: KEY,
    })
  })

  it.for<[number, string]>([
    [0o644, 'read'],
    [0o604, 'read'],
    [0o602, 'change'],
    [0o660, 'change'],
    [0o620, 'change'],
    [0o777, 'read'],
  ])('with the mode %o is refused', async ([mode, verb], { skip }) => {
    skip(IS_WINDOWS, 'Windows has no file modes')
    const path = await fileWith(KEY, mode)
    const { code, message } = await errorOf({ secretKeyFile: path })
    expect(code).toBe('KEY_FILE_EXPOSED')
    expect(message).toContain(`${path} has mode 0${mode.toString(8)}`)
    expect(message).toContain(`can ${verb} it: run chmod 600`)
    expect(message).toContain('holds no secret, correct the path')
    expect((await errorOf({ clusterSecretFile: path })).code).toBe('KEY_FILE_EXPOSED')
  })

  it('may be behind symbolic links, as in Kubernetes: the mode of the file counts', async ({ skip }) => {
    skip(IS_WINDOWS, 'Windows has no file modes')
    await mkdir(join(directory, '..2026'))
    await writeFile(join(directory, '..2026', 'key'), `${SHARED}\n`, { mode: 0o440 })
    await symlink('..2026', join(directory, '..data'))
    const link = join(directory, 'key')
    await symlink(join('..data', 'key'), link)
    const secrets = { clusterSecret: SHARED }
    expect(await readSecrets({ clusterSecretFile: link }, {})).toEqual(secrets)
    await chmod(link, 0o644)
    expect((await errorOf({ clusterSecretFile: link })).code).toBe('KEY_FILE_EXPOSED')
  })

  it('is a path or a file: URL, and may end with the end of a line', async () => {
    for (const end of ['', '\n', '\r\n']) {
      const path = await fileWith(`${KEY}${end}`)
      expect(await readSecrets({ secretKeyFile: path }, {})).toEqual({ secretKey: KEY })
      const url = pathToFileURL(path)
      expect(await readSecrets({ secretKeyFile: url }, {})).toEqual({ secretKey: KEY })
    }
  })

  it.each([
    ['nothing', '', /got 0 characters$/],
    ['two keys', `${KEY}\n${KEY}`, /got 81 characters$/],
    ['a space inside', `${KEY.slice(0, 20)} ${KEY.slice(20)}`, /got 41 characters$/],
    ['half a key', KEY.slice(20), /got 20 characters$/],
    ['no Z85', `${KEY.slice(1)}~`, /got 40 characters that are not Z85$/],
    ['a key in hexadecimal', 'ab'.repeat(32), /got 64 characters$/],
    ['the secret of a cluster', SHARED, /which look like a cluster secret: use clusterSecret or/],
    ['more than a secret', KEY.repeat(1_000), /got 1024 characters$/],
  ])('with %s has no secret key', async (_, text, pattern) => {
    const path = await fileWith(text)
    const { code, message } = await errorOf({ secretKeyFile: path })
    expect(code).toBe('KEY_INVALID')
    expect(message).toContain(path)
    expect(message).toMatch(pattern)
  })

  it.each([
    ['', '\n\n'],
    [' ', ' \t\n'],
    ['\uFEFF', '\r'],
    ['\r\n', '\u00A0'],
  ])('may have %j before it and %j after it', async (before, after) => {
    const [key, shared] = [before + KEY + after, before + SHARED + after]
    expect(await readSecrets({ secretKeyFile: await fileWith(key) }, {})).toEqual({
      secretKey: KEY,
    })
    expect(await readSecrets({ secretKey: key }, {})).toEqual({ secretKey: KEY })
    expect(await readSecrets({ clusterSecretFile: await fileWith(shared) }, {})).toEqual({
      clusterSecret: SHARED,
    })
  })

  it('in UTF-16 is refused for that reason', async () => {
    const path = await fileWith('')
    await writeFile(path, `\uFEFF${KEY}`, 'utf16le')
    const { code, message } = await errorOf({ secretKeyFile: path })
    expect([code, message]).toEqual(['KEY_INVALID', expect.stringContaining('not UTF-8 text')])
  })

  it('with a key of one node has no cluster secret', async () => {
    const { code, message } = await errorOf({ clusterSecretFile: await fileWith(KEY) })
    expect(code).toBe('CLUSTER_SECRET_INVALID')
    expect(message).toContain('which look like a node key: use secretKey or secretKeyFile')
    const path = await fileWith('a password')
    expect((await errorOf({ clusterSecretFile: path })).code).toBe('CLUSTER_SECRET_INVALID')
  })

  it('that cannot be read is named, with the reason', async () => {
    const missing = join(directory, 'none')
    const error = await errorOf({ secretKeyFile: missing })
    expect(error.code).toBe('KEY_FILE_UNREADABLE')
    expect(error.message).toContain(`cannot read the key file ${missing}: ENOENT`)
    expect(error.cause).toMatchObject({ code: 'ENOENT' })
    const folder = await errorOf({ secretKeyFile: directory })
    expect(folder.message).toContain('it is not a regular file')
    if (IS_ROOT || IS_WINDOWS) return
    const closed = await fileWith(KEY, 0o000)
    expect((await errorOf({ secretKeyFile: closed })).message).toContain('EACCES')
  })

  it('that is a pipe without a writer does not block', async ({ skip }) => {
    skip(IS_WINDOWS, 'Windows has no pipes in folders')
    const path = join(directory, 'pipe')
    execFileSync('mkfifo', ['-m', '600', path])
    expect((await errorOf({ secretKeyFile: path })).message).toContain('not a regular file')
  })

  it.each([[{ secretKeyFile: KEY }], [{ clusterSecretFile: SHARED }]])(
    'is not named where its path is a secret by mistake',
    async (sources) => {
      const { code, message } = await errorOf(sources)
      expect(code).toBe('KEY_FILE_UNREADABLE')
      expect(message).toContain('pass the path of a file, not the secret itself')
    },
  )
})

describe('the secret of a node', () => {
  it('is what the options say, or what a variable names', async () => {
    const path = await fileWith(KEY)
    const shared = await fileWith(SHARED, 0o400)
    const variables = { RX_CLUSTER_KEY_FILE: path }
    expect(await readSecrets({}, {})).toEqual({})
    expect(await readSecrets({}, { RX_CLUSTER_KEY_FILE: '' })).toEqual({})
    expect(await readSecrets({}, variables)).toEqual({ secretKey: KEY })
    const fromVariable = await readSecrets({}, { RX_CLUSTER_SECRET_FILE: shared })
    expect(fromVariable).toEqual({ clusterSecret: SHARED })
    expect(await readSecrets({ clusterSecret: SHARED }, variables)).toEqual({
      clusterSecret: SHARED,
    })
    expect(await readSecrets({ secretKeyFile: undefined }, variables)).toEqual({ secretKey: KEY })
  })

  it.each([
    [{ secretKey: KEY, clusterSecret: SHARED }, {}, 'got secretKey and clusterSecret'],
    [{ secretKey: KEY, secretKeyFile: '/k' }, {}, 'got secretKey and secretKeyFile'],
    [
      {},
      { RX_CLUSTER_KEY_FILE: '/a', RX_CLUSTER_SECRET_FILE: '/b' },
      'got RX_CLUSTER_KEY_FILE and RX_CLUSTER_SECRET_FILE',
    ],
  ])('is one: %#', async (sources, variables, part) => {
    const { code, message } = await errorOf(sources, variables as Record<string, string>)
    expect(code).toBe('KEYS_CONFLICT')
    expect(message).toContain(part)
  })
})

it('two cluster secrets are read in order if the first file had no final line break', async () => {
  const other = generateClusterSecret()
  const { clusterSecret = '' } = await readSecrets({ clusterSecretFile: await fileWith(`${SHARED}${other}\n`) }, {})
  expect(parseClusterSecrets(clusterSecret)).toEqual([SHARED, other].map(parseClusterSecret))
  const { message } = await errorOf({ clusterSecretFile: await fileWith(`${SHARED}${SHARED}`) })
  expect(message).toContain('the same secret twice')
})
