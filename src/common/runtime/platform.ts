/** The operating system that the process runs on. */

export const IS_WINDOWS = process.platform === 'win32'
