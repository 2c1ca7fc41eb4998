/** A real Redis server on loopback, for benchmarks. */
import { freePort } from './ports.js'
import { Program } from './program.js'

/**
 * Starts a server that ends with `close` or with this process.
 *
 * @param {string} [folder] where it syncs each write before it answers; without one, it saves nothing
 * @returns {Promise<{ port: number, pid: number, close: () => void }>}
 */
export async function startRedis(folder) {
  const port = await freePort()
  // The server must not disconnect a subscriber that lags behind.
  const settings = ['--save', '', '--client-output-buffer-limit', 'pubsub 0 0 0']
  if (folder !== undefined) settings.push('--dir', folder, '--appendonly', 'yes', '--appendfsync', 'always')
  const program = new Program(['redis-server', '--bind', '127.0.0.1', '--port', `${port}`, ...settings])
  await program.until(() => program.out.includes('Ready to accept connections') || undefined)
  return { port, pid: Number(program.child.pid), close: () => void program.child.kill('SIGKILL') }
}
