/** Finds arguments that are not UTF-8. Node.js replaces their invalid bytes with U+FFFD. */
import { UsageError } from './errors.ts'
import { decodeUtf8 } from '../common/base/decode-utf8.ts'
import { readFile } from 'node:fs/promises'

/** Refuses such an argument. Warns where the original bytes are gone: outside Linux, or under npx. */
export async function checkEncoding(args: readonly string[]): Promise<void> {
  if (!args.some((text) => text.includes('\uFFFD'))) return
  const commandLine = await readFile('/proc/self/cmdline', 'latin1').catch(() => '')
  const originals = commandLine.split('\0').slice(-args.length - 1, -1)
  for (const [index, original] of originals.entries()) {
    const { problem } = decodeUtf8(Buffer.from(original, 'latin1'))
    if (problem !== undefined) throw new UsageError(`argument ${index + 1}, ${problem}`)
  }
  console.error('Warning: an argument contains U+FFFD, so it may not have been valid UTF-8')
}
