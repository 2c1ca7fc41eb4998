/** The version of this package. A bundled application has no `package.json` to read it from. */

/** A test compares this version with `package.json`. */
export const RELEASE = '0.16.0'
