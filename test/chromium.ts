/** The browser of the tests. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** '' if Chromium is not installed. */
export const executablePath =
  process.env['PATH']
    ?.split(delimiter)
    .map((folder) => join(folder, 'chromium'))
    .find(existsSync) ?? ''
if (executablePath === '') console.warn('The browser tests are skipped: install chromium.')
