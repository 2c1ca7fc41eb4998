/** Loads the package `zeromq`. */
import type { Addon } from './sockets.ts'

/**
 * Loads the ZeroMQ addon dynamically. A bundler would hoist a static import, so that even programs
 * on TLS or NATS would need the addon.
 */
export async function loadAddon(): Promise<Addon> {
  try {
    const loaded: Addon & { readonly default?: Addon } = await import('zeromq')
    // Fall back to the default export, which is all that exists if esbuild has put the package in a
    // separate chunk.
    return 'Context' in (loaded as object) ? loaded : (loaded.default ?? loaded)
  } catch (error) {
    if (!needsRequire(error as NodeJS.ErrnoException)) throw error
    // Look up `createRequire` indirectly, because webpack would replace a direct call.
    const requireFrom = Reflect.get(process.getBuiltinModule('node:module'), 'createRequire')
    const bundle = typeof __filename === 'string' ? __filename : process.execPath
    return requireFrom(bundle)('zeromq') as Addon
  }
}

/**
 * Returns whether a failed `import` should be retried with `require`. A CommonJS bundle may have
 * its packages in `NODE_PATH`, or run without `import` support, as under Jest.
 */
function needsRequire({ code }: NodeJS.ErrnoException): boolean {
  if (code === 'ERR_MODULE_NOT_FOUND') return Boolean(process.env['NODE_PATH'])
  return String(code).startsWith('ERR_VM_DYNAMIC_IMPORT_CALLBACK_MISSING')
}
