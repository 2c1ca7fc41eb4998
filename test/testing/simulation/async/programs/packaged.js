/** Imitations of packages. */
import { runInThisContext } from 'node:vm'

/** Evaluates code as if it were the file of a package. */
export const packaged = (name, code) => runInThisContext(code, `/app/node_modules/${name}/index.js`)
/** As in version 6 of nanoid, the pool is a string that grows. */
export const TEXT_POOL = `{
  let [text, used, bytes] = ['', 0, 2]
  ;() => {
    if (used + 16 > text.length) {
      text = crypto.getRandomValues(Buffer.alloc((bytes = Math.min(bytes * 4, 512)))).toString('hex')
      used = 0
    }
    return text.substring(used, (used += 16))
  }
}`
