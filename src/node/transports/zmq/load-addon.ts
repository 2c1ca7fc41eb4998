/** Loads the package `zeromq`. */
import type { Addon } from './sockets.ts'

/** A bundler would hoist a static import, so that programs on TLS or NATS needed the addon too. */
export async function loadAddon(): Promise<Addon> {
  try {
    const loaded: Addon & { readonly default?: Addon } = await import('zeromq')
    // If esbuild gives the package a chunk of its own, that has only a default export.
    return 'Context' in (loaded as object) ? loaded : (loaded.default ?? loaded)
  } catch (error) {
    if (!needsRequire(error as NodeJS.ErrnoException)) throw error
    // webpack would replace a call of `createRequire` by its name.
    const requireFrom = Reflect.get(process.getBuiltinModule('node:module'), 'createRequire')
    const bundle = typeof __filename === 'string' ? __filename : process.execPath
    return requireFrom(bundle)('zeromq') as Addon
  }
}

/** A CommonJS bundle may have its packages in `NODE_PATH`, or run without `import`, as under Jest. */
function needsRequire({ code }: NodeJS.ErrnoException): boolean {
  if (code === 'ERR_MODULE_NOT_FOUND') return Boolean(process.env['NODE_PATH'])
  return String(code).startsWith('ERR_VM_DYNAMIC_IMPORT_CALLBACK_MISSING')
}
