/** Loads the package `zeromq`. */
import type { Addon } from './sockets.ts'

/** A bundler would hoist a static import, so that programs on TLS or NATS needed the addon too. */
export async function loadAddon(): Promise<Addon> {
  try {
    return await import('zeromq')
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND'
    if (!isMissing || !process.env['NODE_PATH']) throw error
    // A CommonJS bundle may have its packages in `NODE_PATH`, where only `require` looks.
    // webpack would replace a call of `createRequire` by its name.
    const requireFrom = Reflect.get(process.getBuiltinModule('node:module'), 'createRequire')
    return requireFrom(process.execPath)('zeromq') as Addon
  }
}
