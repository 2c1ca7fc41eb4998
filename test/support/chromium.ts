/** The browser of the tests. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** '' if Chromium is not installed. */
export const executablePath =
  process.env['PATH']
    ?.split(delimiter)
    .map((folder) => join(folder, 'chromium'))
    .find(existsSync) ?? ''
/** A suffix for the title of a skipped test. */
export const SKIP_NOTE = executablePath === '' ? ' (skipped: chromium is not installed)' : ''
