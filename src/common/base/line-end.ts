/** The line ends that input may have. */

/** Matches the line ends of Windows, Unix and classic Mac OS. */
export const LINE_END = /\r\n|\n|\r/
