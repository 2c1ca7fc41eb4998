// @ts-check
/** The side of a `Child`: each command is a function of its details, and its result is the answer. */

/** The settings that this process was started with. */
export const settings = JSON.parse(process.env['RX_CLUSTER_CHILD_SETTINGS'] ?? '{}')

/** Emits a signal to the parent. */
export function emit(/** @type {string} */ signal, /** @type {unknown} */ answer) {
  if (process.connected) process.send?.({ signal, answer })
}

/**
 * Answers commands from now on, and ends this process with its parent.
 *
 * @param {Record<string, (details: any) => unknown>} commands
 * @param {unknown} [hello] sent to the parent first
 */
export function serveCommands(commands, hello) {
  process.once('disconnect', () => process.exit(1))
  process.on('message', async (/** @type {any} */ { id, command, details }) => {
    try {
      if (commands[command] === undefined) throw new Error(`there is no command ${command}`)
      const answer = await commands[command](details)
      if (id !== undefined) process.send?.({ id, answer })
    } catch (error) {
      if (id === undefined) throw error
      process.send?.({ id, failure: (error instanceof Error && error.stack) || `threw ${error}` })
    }
  })
  process.send?.({ id: 0, answer: hello })
}

/** Lets this process end: the IPC channel keeps it alive when all its sockets are closed. */
export function disconnect() {
  process.removeAllListeners('disconnect')
  process.disconnect()
}
