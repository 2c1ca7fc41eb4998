/** Certificates for tests, made by the openssl command. */
import { tempFolder } from '../../../tools/harness/temp-folder.js'
import { join } from 'node:path'
import {
  certificateFilesIn,
  createCertificate,
  createCertificates,
} from '../../../src/cli/certificate-files.ts'
import { credentialSourceOf } from '../../../src/node/config/tls-settings.ts'
import type { TlsTuning } from '../../../src/node/transports/tls/tls-parts.ts'
import { tlsTransport } from '../../../src/node/transports/tls/tls-transport.ts'

/** Creates a CA and nodes of the default cluster. Call it at the top of a file. */
export async function testAuthority(pids: number[]) {
  const folder = tempFolder()
  await createCertificates('default', pids, folder)
  const tls = certificateFilesIn(folder)
  const { caFile } = tls
  const named = (name: string) => ({
    caFile,
    certFile: join(folder, `${name}.crt`),
    keyFile: join(folder, `${name}.key`),
  })
  let count = 0
  return {
    folder,
    tls,
    filesOf: (pid: number) => named(`node-${pid}`),
    transport: (pid: number, tuning: Partial<TlsTuning> = {}) =>
      tlsTransport(
        credentialSourceOf({ pid, cluster: 'default', tls }, undefined, {}),
        console.warn,
        tuning,
      ),
    /** With 0 days it has expired. */
    issue: async (
      names: string,
      { days = 1, extra = [] as string[], issuer = named('ca') } = {},
    ) => {
      const commonName = `issued-${++count}`
      const extensions = [`subjectAltName=${names}`, ...extra]
      await createCertificate({ ...named(commonName), commonName, days, extensions, issuer })
      return named(commonName)
    },
  }
}
