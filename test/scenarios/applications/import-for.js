/** Imports the module that runs a plan, together with the form of the library that the plan needs. */
import { fileURLToPath } from 'node:url'
import { createViteServer } from 'vitest/node'

let vite

/**
 * Imports the module at `url`. On the mesh, it runs the library in `dist`. A simulated bus replaces
 * parts that `dist` does not export, so there it runs the source, as tests do.
 */
export async function importFor({ network = 'mesh' }, url) {
  if (network === 'mesh') return import(url.href)
  vite ??= await createViteServer({
    configFile: fileURLToPath(new URL('../../../vitest.config.ts', import.meta.url)),
    server: { middlewareMode: true, ws: false, watch: null },
    optimizeDeps: { noDiscovery: true },
    logLevel: 'error',
  })
  return vite.ssrLoadModule(fileURLToPath(url))
}

/** Stops the server that has transformed the source, so that the process can end. */
export async function closeImports() {
  await vite?.close()
}
