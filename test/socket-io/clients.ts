/** Real clients of Socket.IO. */
import { type Socket, io } from 'socket.io-client'
import { onTestFinished, vi } from 'vitest'

export const eventually = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 40_000, interval: 10 })

export const next = (socket: Socket, event: string) =>
  new Promise<unknown[]>((resolve) => socket.once(event, (...args) => resolve(args)))

/** Connects until the end of the test. `heard` has each event as a list of its name and arguments. */
export async function connect(port: number, namespace = '/') {
  const socket = io(`http://127.0.0.1:${port}${namespace}`, { forceNew: true, reconnection: false, transports: ['websocket'] })
  onTestFinished(() => void socket.close())
  const heard: unknown[][] = []
  socket.onAny((...args) => heard.push(args))
  await next(socket, 'connect')
  return Object.assign(socket, { heard })
}
