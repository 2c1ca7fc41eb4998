/** Exit codes, which have the same meaning in every command. */

/** The exit code of a process. */
export const EXIT = {
  ok: 0,
  /** The command ran, but something failed: a message was lost, or a process died. */
  failed: 1,
  /** The command line is wrong. */
  usage: 2,
  /**
   * The config, a key, a certificate or the recording is unusable, or the pid is not in the config.
   */
  config: 3,
  /** The node cannot bind its address, or would be exposed without keys. */
  address: 4,
} as const

/** The exit codes, as `--help` prints them. */
export const EXIT_HELP = `
Exit codes:
  0         success
  1         the command ran, but something failed: a message was lost, or a process died
  2         the command line is invalid
  3         the config, a key or the recording is invalid, or the pid is not in the config
  4         the node cannot bind: the address is in use, or needs keys or "insecure": true
  130, 143  interrupted by ^C or SIGTERM`
