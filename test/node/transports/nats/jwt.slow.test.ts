/** Nodes with `.creds` files, on a server in operator mode. */
import { renameSync, writeFileSync } from 'node:fs'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { join } from 'node:path'
import { nkeys } from '@nats-io/transport-node'
import { expect, it } from 'vitest'
import {
  collect,
  configOf,
  deliver,
  eventually,
  failure,
  open,
  server,
  withNats,
} from './servers.ts'

type Pair = ReturnType<typeof nkeys.createUser>

const UNLIMITED = { subs: -1, data: -1, payload: -1 }
const [operator, account] = [nkeys.createOperator(), nkeys.createAccount()]
const base64 = (data: string | Uint8Array) => Buffer.from(data).toString('base64url')

function jwt(issuer: Pair, subject: Pair, nats: object, exp?: number) {
  const [iss, sub] = [issuer.getPublicKey(), subject.getPublicKey()]
  const claims = { iss, sub, iat: 1, exp, nats: { version: 2, ...nats } }
  const parts = [{ typ: 'JWT', alg: 'ed25519-nkey' }, claims]
  const text = parts.map((part) => base64(JSON.stringify(part))).join('.')
  return `${text}.${base64(issuer.sign(Buffer.from(text)))}`
}

function settings(revocations = {}) {
  const claims = { type: 'account', limits: { ...UNLIMITED, conn: -1 }, revocations }
  return `operator: "${jwt(operator, operator, { type: 'operator' })}"
    resolver: MEMORY
    resolver_preload: { ${account.getPublicKey()}: "${jwt(operator, account, claims)}" }`
}

async function setUp() {
  const nats = await server(settings())
  const folder = tempFolder()
  const issue = (pid: number, { limits = {}, newline = '\n', exp = 0 } = {}) => {
    const user = nkeys.createUser()
    const pub = { allow: [`rxc.orders.${pid}.>`] }
    const sub = { allow: [`rxc.orders.*.${pid}.>`, 'rxc.orders.*.all.>'] }
    const lines = Object.entries({
      'NATS USER JWT': jwt(account, user, { type: 'user', pub, sub, ...UNLIMITED, ...limits }, exp),
      'USER NKEY SEED': Buffer.from(user.getSeed()).toString(),
    }).flatMap(([name, text]) => [`-----BEGIN ${name}-----`, text, `------END ${name}------`, ''])
    writeFileSync(join(folder, 'new'), lines.join(newline), { mode: 0o600 })
    renameSync(join(folder, 'new'), join(folder, `${pid}.creds`))
    return user.getPublicKey()
  }
  const config = configOf(nats.url, [1, 2], { credsFile: join(folder, '{pid}.creds') })
  return { nats, issue, config }
}

withNats('JWT credentials', () => {
  it('work with CRLF and a payload limit, and can be replaced after a revocation', async () => {
    const { nats, issue, config } = await setUp()
    const user = issue(1, { limits: { payload: 20_000 } })
    issue(2, { newline: '\r\n' })
    const [one, two] = [await open(config, 1), await open(config, 2)]
    const [received, events] = [collect(two.inbox), collect(one.events)]
    const large = 'x'.repeat(200_000)
    await deliver(one, 2, large)
    await nats.reload(settings({ [user]: 2 }))
    await eventually(() =>
      expect(JSON.stringify(events)).toMatch(/"down".*(Revoked|Authorization)/),
    )
    const waiting = deliver(one, 2, 'waits')
    issue(1)
    await waiting
    expect(received).toMatchObject([{ msg: large }, { msg: 'waits' }])
  })

  it('name an expired user, and one with too few subscriptions', async () => {
    const { issue, config } = await setUp()
    issue(1, { exp: 2 })
    await expect(open(config, 1)).rejects.toMatchObject(failure('NOT_ADMITTED', '1.creds.*expired'))
    issue(2, { limits: { subs: 2 } })
    await expect(open(config, 2)).rejects.toMatchObject(failure('BIND_FAILED', 'max_subscriptions'))
  })
})
