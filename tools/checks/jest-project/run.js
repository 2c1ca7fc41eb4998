// @ts-check
/** A CommonJS project whose tests run under Jest, where the errors of Node.js are of another realm. */
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeCertificates } from '../../harness/certificates.js'
import { natsAbsence, startNats } from '../../harness/nats.js'
import { freePortRange } from '../../harness/port-range.js'

/** The transform of the NestJS guide. */
const CONFIG = `
module.exports = {
  transform: { '\\\\.js$': '@swc/jest' },
  transformIgnorePatterns: ['/node_modules/(?!rx-cluster/|leven/)'],
}
`

export const jestProject = {
  type: 'commonjs',
  packages: ['jest@^30', '@swc/core@^1', '@swc/jest', '@nats-io/transport-node@~3.3'],
  files: { 'jest.config.js': CONFIG },
  commands: [],
  run,
}

/** @type {(check: import('../steps.js').Check, cwd: string) => Promise<void>} */
async function run({ execute }, cwd) {
  cpSync(new URL('realm.spec.js', import.meta.url), join(cwd, 'realm.spec.js'))
  const login = 'authorization { user: shop, password: right }'
  const nats = natsAbsence() === undefined ? await startNats(login) : undefined
  const site = {
    port: await freePortRange(4),
    certificates: [
      await nodeCertificates(join(cwd, 'one-ca'), 'shop', [1, 2]),
      await nodeCertificates(join(cwd, 'other-ca'), 'shop', [1, 2]),
    ],
    natsUrl: nats?.url,
  }
  writeFileSync(join(cwd, 'site.json'), JSON.stringify(site))
  try {
    await execute('node_modules/.bin/jest', ['-i', '--testTimeout=60000'], { cwd })
  } finally {
    nats?.close()
  }
}
