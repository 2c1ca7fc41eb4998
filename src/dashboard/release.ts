/** The version of this package. A bundled application has no `package.json` to read it from. */

/** A test checks that this matches `package.json`. */
export const RELEASE = '0.17.0'
