/** A real Redis server on loopback, for benchmarks. */
import { freePort } from './ports.js'
import { Program } from './program.js'

/**
 * Starts a server that ends with `close` or with this process.
 *
 * @param {object} [options]
 * @param {string} [options.folder] where it syncs each write before it answers; without one, it saves nothing
 * @param {{ caFile: string, certFile: string, keyFile: string }} [options.tls] with these, it takes only mutual TLS
 * @returns {Promise<{ port: number, pid: number, close: () => void }>}
 */
export async function startRedis({ folder, tls } = {}) {
  const port = await freePort()
  // The server must not disconnect a subscriber that lags behind.
  const settings = ['--save', '', '--client-output-buffer-limit', 'pubsub 0 0 0']
  if (folder !== undefined) settings.push('--dir', folder, '--appendonly', 'yes', '--appendfsync', 'always')
  if (tls === undefined) settings.push('--port', `${port}`)
  else {
    settings.push('--port', '0', '--tls-port', `${port}`, '--tls-ca-cert-file', tls.caFile)
    settings.push('--tls-cert-file', tls.certFile, '--tls-key-file', tls.keyFile)
  }
  const program = new Program(['redis-server', '--bind', '127.0.0.1', ...settings])
  await program.until(() => program.out.includes('Ready to accept connections') || undefined)
  return { port, pid: Number(program.child.pid), close: () => void program.child.kill('SIGKILL') }
}
