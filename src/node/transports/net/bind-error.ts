/** Explains why a socket cannot be bound and what to do; libzmq gives only the text of `errno`. */
import { access } from 'node:fs/promises'
import { isIP } from 'node:net'
import { dirname } from 'node:path'
import { mkdirCommand } from '../../../common/runtime/shell-words.ts'
import { type SystemError, systemError } from '../../../common/base/system-error.ts'
import { withoutBrackets } from './address.ts'
import type { Endpoint } from '../../../common/model/endpoint.ts'

/**
 * The error codes for binding to a host name that does not resolve, or to another machine's
 * address.
 */
const NOT_OF_THIS_MACHINE = new Set(['ENODEV', 'EADDRNOTAVAIL'])

/** Adds advice to a bind error if its cause is known. Any other error is returned unchanged. */
export async function explainBindError(
  error: SystemError,
  address: Endpoint,
): Promise<SystemError> {
  const { code } = error
  if (code === undefined) return error
  const problem = await problemOf(code, address)
  return problem === undefined ? error : Object.assign(systemError(code, problem), { cause: error })
}

async function problemOf(code: string, address: Endpoint): Promise<string | undefined> {
  if ('host' in address && NOT_OF_THIS_MACHINE.has(code)) {
    const { scheme, host, port } = address
    const isName = isIP(withoutBrackets(host)) === 0
    const examples = `"${scheme}://127.0.0.1:${port}" or "${scheme}://*:${port}"`
    return (
      `${host} ${isName ? 'does not resolve to' : 'is not'} an address of this machine: ` +
      `set this node's bind address, for example to ${examples}`
    )
  }
  // Check `EACCES` too, because `node:net` reports a missing directory with that code.
  if (address.scheme !== 'ipc' || (code !== 'ENOENT' && code !== 'EACCES')) return undefined
  const directory = dirname(address.name)
  const exists = await access(directory).then(
    () => true,
    () => false,
  )
  return exists
    ? `cannot create a socket in ${directory}${code === 'EACCES' ? ': permission denied' : ''}`
    : `the directory ${directory} does not exist: create it first (${mkdirCommand(directory)})`
}
