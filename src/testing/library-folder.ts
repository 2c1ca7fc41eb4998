/** Finds this library's folder on disk. There is none if the library is bundled. */
import Module from 'node:module'

const THIS_FILE = /testing\/library-folder\.\w+$/

/** The URL of this module, or undefined in a CommonJS bundle. */
export const MODULE_URL = import.meta.url as string | undefined

/** The URL of this library's folder with a trailing slash, or undefined in a bundle. */
export const LIBRARY_FOLDER =
  MODULE_URL !== undefined && THIS_FILE.test(MODULE_URL)
    ? MODULE_URL.replace(THIS_FILE, '')
    : undefined

/**
 * Returns the URL of one of this library's modules, or undefined in a bundle.
 * @param path relative to the library's folder, and without the extension, which is `.ts` in the
 *   sources and `.js` when compiled
 */
export function libraryModule(path: string): URL | undefined {
  if (MODULE_URL === undefined || LIBRARY_FOLDER === undefined) return undefined
  return new URL(`${path}${MODULE_URL.slice(MODULE_URL.lastIndexOf('.'))}`, LIBRARY_FOLDER)
}

/** Returns a `require` function that resolves relative to `file`. */
export function requireFrom(file: string): NodeJS.Require {
  // Look `createRequire` up dynamically, because webpack would replace a direct call with a loader
  // that cannot find the module.
  return Reflect.get(Module, 'createRequire')(file)
}
