/** Makes the paths in a config file absolute. */
import { dirname, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isUrl } from '../../common/base/built-ins.ts'
import { NATS_FILES } from '../../common/model/nats.ts'
import { TLS_FILES } from '../../common/model/tls.ts'
import type { Config } from './config.ts'

/** Resolves the paths in the `tls` and `nats` settings relative to the config file's folder. */
export function resolvePaths(config: Config, file: string | URL): Config {
  const folder = dirname(isUrl(file) ? fileURLToPath(file) : file)
  const [tls, nats] = [{ ...config.tls }, { ...config.nats }]
  for (const field of TLS_FILES) tls[field] &&= resolve(folder, tls[field])
  for (const field of NATS_FILES) nats[field] &&= resolve(folder, nats[field])
  return Object.freeze({ ...config, ...(config.tls && { tls }), ...(config.nats && { nats }) })
}
