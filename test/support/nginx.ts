/** A real nginx in front of a port. */
import { onTestFinished } from 'vitest'
import { hasNginx, openNginx } from '../../tools/harness/nginx.js'

export { hasNginx }
/** A suffix for the title of a skipped test. */
export const SKIP_NOTE = hasNginx ? '' : ' (skipped: nginx is not installed)'

/** Runs until the end of the test. `log` returns the access log. */
export async function startNginx(upstream: number): Promise<{ port: number; log(): string }> {
  const nginx = await openNginx([`127.0.0.1:${upstream}`])
  onTestFinished(nginx.stop)
  return nginx
}
