/** The first and last steps of rotating the CA in a certificate directory. */
import { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { whenReleased } from '../common/files/windows.ts'
import { isIssuer } from '../common/keys/chain-problems.ts'
import { readCertificates } from '../common/keys/read-credentials.ts'
import { createCertificate, issuerIn, orderOfCa, signerOf } from './certificate-files.ts'
import { CommandError } from './errors.ts'
import { replaceFile } from './write-files.ts'

/** Appends a new CA to `ca.crt`. Its key becomes `ca.key`, and the former one `ca.old.key`. */
export async function addCa(directory: string): Promise<void> {
  const { certFile, keyFile } = issuerIn(directory)
  const oldKeyFile = oldKeyIn(directory)
  if (existsSync(oldKeyFile)) {
    const advice = 'finish the replacement with --drop-old-ca, or remove the file'
    throw new CommandError(`${oldKeyFile} exists, so the CA is already being replaced: ${advice}`)
  }
  const trusted = await readCertificates(certFile)
  const scratch = await mkdtemp(join(directory, 'new-ca-'))
  try {
    const created = issuerIn(scratch)
    await createCertificate(orderOfCa(created))
    // Write the certificate first, so that every key has one even if the command is interrupted.
    await replaceFile(certFile, [...trusted, await readFile(created.certFile, 'utf8')].join('\n'))
    if (existsSync(keyFile)) await whenReleased(() => rename(keyFile, oldKeyFile))
    await whenReleased(() => rename(created.keyFile, keyFile))
  } finally {
    await whenReleased(() => rm(scratch, { recursive: true, force: true }))
  }
}

/**
 * Removes all CAs except the one for `ca.key`. Throws if the certificate of one of `nodes` still
 * needs an old CA.
 */
export async function dropOldCas(
  directory: string,
  nodes: readonly { readonly certFile: string }[],
): Promise<void> {
  const issuer = issuerIn(directory)
  const signer = await signerOf(issuer)
  for (const { certFile } of nodes.filter((node) => existsSync(node.certFile))) {
    const [own = ''] = await readCertificates(certFile)
    if (isIssuer(signer, new X509Certificate(own))) continue
    throw new CommandError(`${certFile} was signed by an old CA: renew the certificates first`)
  }
  await replaceFile(issuer.certFile, String(signer))
  await whenReleased(() => rm(oldKeyIn(directory), { force: true }))
}

function oldKeyIn(directory: string): string {
  return join(directory, 'ca.old.key')
}
