/** A transport over Unix sockets, without a native addon. See docs/running/write-a-transport.md. */
import { Socket, createServer } from 'node:net'
import type { Frame, Transport } from 'rx-cluster'

/** Each part follows a header with its length, whose top bit is set if another part follows. */
const HEADER_BYTES = 4
const MORE = 2 ** 31

const pathOf = (endpoint: string): string | undefined => /^ipc:\/\/(.+)/.exec(endpoint)?.[1]
const invalid = (endpoint: string): Error => new Error(`${endpoint} is not an ipc:// endpoint`)

function write(socket: Socket, frame: Frame): void {
  if (!socket.writable) return
  socket.cork()
  for (const [index, part] of frame.entries()) {
    const isLast = index === frame.length - 1
    const header = Buffer.alloc(HEADER_BYTES)
    header.writeUInt32BE(isLast ? part.length : part.length + MORE)
    socket.write(header)
    socket.write(part)
  }
  socket.uncork()
}

/** Returns exactly `length` bytes, or undefined if they have not all arrived. */
function take(socket: Socket, length: number): Buffer | undefined {
  if (length === 0) return Buffer.alloc(0)
  const bytes: Buffer | null = socket.read(length)
  return bytes?.length === length ? bytes : undefined
}

function read(socket: Socket, maxPartBytes: number, onFrame: (frame: Frame) => void): void {
  const parts: Uint8Array[] = []
  /** The header of the part that is still arriving. */
  let header: number | undefined
  socket.on('error', () => {}) // 'close' follows
  socket.on('readable', () => {
    while (true) {
      header ??= take(socket, HEADER_BYTES)?.readUInt32BE()
      if (header === undefined) return
      const length = header % MORE
      const isLast = header < MORE
      if (length > maxPartBytes) {
        socket.destroy()
        return
      }
      const part = take(socket, length)
      if (part === undefined) return
      header = undefined
      parts.push(new Uint8Array(part)) // a copy, which the node may keep
      if (isLast) onFrame(parts.splice(0))
    }
  })
}

function end(socket: Socket, lingerMs: number): void {
  socket.end()
  setTimeout(() => socket.destroy(), lingerMs).unref()
}

export const unixTransport: Transport = {
  name: 'unix',
  traits: { proves: 'nothing' },

  bind(endpoint, { maxPartBytes }, handler) {
    const sockets = new Map<string, Socket>()
    let accepted = 0
    let isOpen = true

    function accept(socket: Socket): void {
      accepted += 1
      const id = String(accepted)
      sockets.set(id, socket)
      read(socket, maxPartBytes, (frame) => {
        if (isOpen) handler.frame(id, frame)
      })
      socket.on('close', () => {
        sockets.delete(id)
        reportDisconnected(id)
      })
    }

    function reportDisconnected(id: string): void {
      if (isOpen) handler.disconnected(id)
    }

    function send(id: string, frame: Frame): void {
      const socket = sockets.get(id)
      if (socket) write(socket, frame)
      else setImmediate(() => reportDisconnected(id))
    }

    function close(lingerMs: number): void {
      if (!isOpen) return
      isOpen = false
      for (const socket of sockets.values()) end(socket, lingerMs)
      server.close(() => handler.closed())
    }

    function failToBind(error: Error): void {
      if (!isOpen || server.listening) return
      handler.failed(error)
      close(0)
    }

    const server = createServer(accept)
    server.on('error', failToBind)
    server.on('listening', () => {
      if (isOpen) handler.bound(endpoint)
    })
    const path = pathOf(endpoint)
    if (path) server.listen(path)
    else setImmediate(() => failToBind(invalid(endpoint)))
    return { send, close }
  },

  connect(endpoint, { maxPartBytes }, handler) {
    const socket = new Socket()
    let isOpen = true

    read(socket, maxPartBytes, (frame) => {
      if (isOpen) handler.frame(frame)
    })
    socket.on('connect', () => {
      if (isOpen) handler.opened()
    })
    socket.on('close', () => {
      const cause = socket.errored?.message ?? 'lost'
      handler.closed(isOpen ? `${endpoint}: ${cause}` : 'closed')
    })
    const path = pathOf(endpoint)
    if (path) socket.connect(path)
    else socket.destroy(invalid(endpoint))

    return {
      send(frame) {
        if (!socket.connecting) write(socket, frame)
      },
      close(lingerMs) {
        isOpen = false
        end(socket, lingerMs)
      },
    }
  },
}
