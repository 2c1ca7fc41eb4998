/** Lets the library run at full speed in tests. */
import { sep } from 'node:path'
import type { Plugin } from 'vitest/config'

const NAMED_IMPORT = /^import \{([^}\n]+)\} from ("[^"]+");$/gm

/**
 * Vitest turns each use of an imported name into the call of a getter, or of a proxy for RxJS.
 * This plugin reads the names of RxJS and of the library once instead, which is safe because `src`
 * has no circular imports and exports only constants. Builtins stay live: simulations replace them.
 */
export function bindImports(folder: string): Plugin {
  const src = folder.replaceAll(sep, '/')
  return {
    name: 'bind-imports',
    enforce: 'post',
    transform(code, id) {
      const isBound = (from: string): boolean =>
        /^"(rxjs|rx-cluster)\b|\/src\//.test(from) || (id.startsWith(src) && from.startsWith('".'))
      const bound = code.replaceAll(
        NAMED_IMPORT,
        (line, names: string, from: string, at: number) =>
          isBound(from)
            ? `import * as $${at} from ${from}; const {${names.replaceAll(' as ', ': ')}} = $${at};`
            : line,
      )
      // Every other line keeps its place, so the source map still holds.
      return { code: bound, map: null }
    },
  }
}
