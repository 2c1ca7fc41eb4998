/** Certificates for benchmarks and fault scenarios, made as `init --tls` makes them. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  certificateFilesIn,
  createCertificate,
  createCertificates,
} from '../../dist/cli/certificate-files.js'

/** @typedef {{ caFile: string, certFile: string, keyFile: string }} Files */

/**
 * @param {string} folder
 * @param {string} cluster
 * @param {number[]} pids
 * @returns {Promise<Files>} the setting `tls` of these nodes
 */
export async function nodeCertificates(folder, cluster, pids) {
  await createCertificates(cluster, pids, folder)
  return certificateFilesIn(folder)
}

/**
 * @param {string} folder
 * @param {string[]} [addresses] further IP addresses that it is valid for
 * @returns {Promise<Files>} one certificate for the servers and clients of other products
 */
export async function loopbackCertificate(folder, addresses = []) {
  const { caFile } = await nodeCertificates(folder, 'default', [])
  const own = { certFile: join(folder, 'loopback.crt'), keyFile: join(folder, 'loopback.key') }
  await createCertificate({
    ...own,
    commonName: 'localhost',
    days: 1,
    extensions: [
      'extendedKeyUsage=serverAuth,clientAuth',
      `subjectAltName=DNS:localhost,IP:${['127.0.0.1', ...addresses].join(',IP:')}`,
    ],
    issuer: { certFile: caFile, keyFile: join(folder, 'ca.key') },
  })
  return { caFile, ...own }
}

/**
 * @param {Files} files
 * @returns {{ ca: string, cert: string, key: string }} options of `node:tls`
 */
export function readPems({ caFile, certFile, keyFile }) {
  const [ca, cert, key] = [caFile, certFile, keyFile].map((path) => readFileSync(path, 'utf8'))
  return { ca, cert, key }
}
