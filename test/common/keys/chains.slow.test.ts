/** Which chains start a node, and which certificate a refusal names. */
import { X509Certificate } from 'node:crypto'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type TLSSocket, connect, createServer } from 'node:tls'
import { expect, it, onTestFinished } from 'vitest'
import { createCertificate, createCertificates, issuerIn } from '../../../src/cli/certificate-files.ts'
import { credentialSourceOf } from '../../../src/node/config/tls-settings.ts'
import { readCredentials } from '../../../src/common/keys/read-credentials.ts'
import { authenticate } from '../../../src/node/transports/tls/handshake.ts'
import { testAuthority } from '../../node/transports/certificates.ts'
import '../../support/refuse-warnings.ts'

const { folder } = await testAuthority([])
const path = (name: string) => join(folder, name)
const read = (name: string) => readFileSync(path(name), 'utf8')
const openssl = (words: string) =>
  execFileSync('openssl', words.split(' '), { cwd: folder, encoding: 'utf8', stdio: 'pipe' })
const CA = 'basicConstraints=critical,CA:TRUE'
const NODE = 'subjectAltName=URI:urn:rx-cluster:default:1'

/** The subject is the name up to a hyphen. Days count from now. */
function issue(
  name: string,
  by: string,
  extensions: string[],
  { key = name, from = -1, to = 1 } = {},
) {
  if (key === name)
    openssl(`genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ${name}.key`)
  const own = 'database=index\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\npolicy=any'
  const config = `[req]\ndistinguished_name=any\n[ca]\ndefault_ca=own\n[own]\n${own}\n[any]\nCN=optional`
  writeFileSync(path('config'), `${config}\n[ext]\n${extensions.join('\n')}\n`)
  writeFileSync(path('index'), '')
  openssl(`req -new -config config -key ${key}.key -out request -subj /CN=${name.split('-')[0]}`)
  const stamp = (days: number) =>
    new Date(Date.now() + days * 864e5).toISOString().replace(/[-:T]|\.\d+/g, '')
  const signer = by === key ? `-selfsign -keyfile ${key}.key` : `-cert ${by}.crt -keyfile ${by}.key`
  const dates = `-startdate ${stamp(from)} -enddate ${stamp(to)}`
  openssl(
    `ca -batch -notext -config config -extensions ext -in request -out ${name}.crt ${dates} ${signer}`,
  )
  return read(`${name}.crt`)
}

const root = issue('root', 'root', [CA], { to: 3 })
const middle = issue('middle', 'root', [CA], { to: 2 })
const leaf = issue('node', 'middle', [NODE])
const corporate = issue('corporate', 'corporate', [CA], { to: 9 })
const cross = issue('root-cross', 'corporate', [CA], { key: 'root', to: 8 })
const middleWith = (name: string, extensions: string[], days = {}) =>
  issue(`middle-${name}`, 'root', extensions, { key: 'middle', ...days })
const lapsed = middleWith('lapsed', [CA], { from: -3, to: -2 })
const serverOnly = middleWith('server', [CA, 'extendedKeyUsage=serverAuth'])

function credentials(ca: string | Buffer, chain: string, known?: never) {
  writeFileSync(path('trusted.pem'), ca)
  writeFileSync(path('own.pem'), leaf + chain)
  const tls = { caFile: path('trusted.pem'), certFile: path('own.pem'), keyFile: path('node.key') }
  return readCredentials(
    credentialSourceOf({ pid: 1, cluster: 'default' }, tls, {}),
    Date.now(),
    known,
  )
}

it.each([
  [
    'a root beside its renewal of tomorrow',
    root + issue('root-next', 'root', [CA], { key: 'root', from: 1, to: 9 }),
    middle,
  ],
  ['an expired intermediate before its renewal', root, lapsed + middle],
  ['a root beside a longer cross-certificate', root + cross, middle],
  ['a chain with both halves of a cross-signed root', corporate, cross + middle],
  [
    'a root behind another key of the same name',
    issue('root-other', 'root-other', [CA, 'subjectKeyIdentifier=hash']) + root,
    middle,
  ],
  ['a comment in Latin-1', Buffer.from(`# Z\xfcrich\n${root}`, 'latin1'), middle],
  ['a TRUSTED CERTIFICATE', openssl('x509 -in root.crt -trustout'), middle],
  ['a root before an incomplete one', root + corporate.slice(0, 200), middle],
])('accepts %s, and finds when its CAs expire', async (_, ca, chain) => {
  const { caExpiresAtMs } = await credentials(ca, chain)
  expect(caExpiresAtMs).toBe(Date.parse(new X509Certificate(middle).validTo))
})

it('does not reload a file of CAs that is being written', async () => {
  const known = (await credentials(root + corporate, middle)) as never
  await expect(credentials(root + corporate.slice(0, 200), middle, known)).rejects.toThrow(
    'incomplete',
  )
})

it.each([
  [/issued under the CA "CN=root"/, corporate, middle],
  [/issued under the CA "CN=middle"/, root, ''],
  [/has the intermediate CA "CN=middle" .* but not the root CA: add "CN=root"/, middle, middle],
  [/cross-certificate of "CN=root" .* add "CN=corporate"/, cross + root, middle],
  [/the CA "CN=middle", which expired at/, root, lapsed],
  [/the CA "CN=middle", which must allow both/, root, serverOnly],
  [/the CA "CN=middle", which cannot sign/, root, middleWith('leaf', ['basicConstraints=CA:FALSE'])],
  [
    /the CA "CN=middle", which has name constraints/,
    root,
    middleWith('named', [CA, 'nameConstraints=critical,permitted;URI:.example.org']),
  ],
])('refuses with %s', async (message, ca, chain) => {
  await expect(credentials(ca, chain)).rejects.toMatchObject({
    code: 'CERTIFICATE_INVALID',
    message: expect.stringMatching(message),
  })
})

it.each([
  [/whose CA "CN=middle" expired at/, root, lapsed],
  [/whose CA "CN=middle" must allow both/, root, serverOnly],
  [
    /whose CA "CN=root" expired at/,
    issue('root-lapsed', 'root', [CA], { key: 'root', from: -3, to: -2 }),
    middle,
  ],
  [/an untrusted CA, "CN=root"/, corporate, middle],
])('says of a peer: %s', async (reason, ca, chain) => {
  const own = { cert: leaf + chain, key: read('node.key'), rejectUnauthorized: false }
  const server = createServer({ ...own, ca, requestCert: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const caller = connect({
    ...own,
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
  })
  onTestFinished(() => void (caller.destroy(), server.close()))
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket]
  expect(
    authenticate(
      socket.on('error', () => undefined),
      () => [1],
    ),
  ).toMatch(reason)
})

it('creates certificates that a clock may lag by half an hour', async () => {
  await createCertificates('default', [1], path('fresh'))
  for (const name of ['ca', 'node-1']) {
    const { validFrom } = new X509Certificate(read(`fresh/${name}.crt`))
    expect(Date.parse(validFrom)).toBeLessThan(Date.now() - 30 * 60_000)
  }
})

it('signs nothing with a CA that has expired', async () => {
  const other = path('old')
  await createCertificates('default', [], other)
  execFileSync('rm', Object.values(issuerIn(other)))
  await createCertificate({ ...issuerIn(other), commonName: 'old', days: 0, extensions: [CA] })
  await expect(createCertificates('default', [1], other)).rejects.toThrow('--new-ca')
})
