/** A transport over Unix sockets, without a native addon. See docs/how-to/write-a-transport.md. */
import { Socket, createServer } from 'node:net'
import type { Frame, Transport } from 'rx-cluster'

/** Each part follows its length, whose top bit is set if another part follows. */
const MORE = 2 ** 31
const pathOf = (endpoint: string): string | undefined => /^ipc:\/\/(.+)/.exec(endpoint)?.[1]
const invalid = (endpoint: string): Error => new Error(`${endpoint} is not an ipc:// endpoint`)

function write(socket: Socket, frame: Frame): void {
  if (!socket.writable) return
  socket.cork()
  for (const [index, part] of frame.entries()) {
    const header = Buffer.alloc(4)
    header.writeUInt32BE(part.length + (index < frame.length - 1 ? MORE : 0))
    socket.write(header)
    socket.write(part)
  }
  socket.uncork()
}

function read(socket: Socket, maxPartBytes: number, onFrame: (frame: Frame) => void): void {
  const take = (length: number): Buffer | null => (length > 0 ? socket.read(length) : Buffer.of())
  const parts: Uint8Array[] = []
  let header: Buffer | null = null
  socket.on('error', () => {}) // 'close' follows
  socket.on('readable', () => {
    while ((header ??= take(4)) && header.length === 4) {
      const word = header.readUInt32BE()
      if (word % MORE > maxPartBytes) return void socket.destroy()
      const part = take(word % MORE)
      if (part?.length !== word % MORE) return
      header = null
      parts.push(new Uint8Array(part)) // a copy, which the node may keep
      if (word < MORE) onFrame(parts.splice(0))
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
    let count = 0
    let isOpen = true
    const server = createServer((socket) => {
      const id = String(++count)
      sockets.set(id, socket)
      read(socket, maxPartBytes, (frame) => isOpen && handler.frame(id, frame))
      socket.on('close', () => sockets.delete(id) && isOpen && handler.disconnected(id))
    })
    const close = (lingerMs: number): void => {
      if (!isOpen) return
      isOpen = false
      for (const socket of sockets.values()) end(socket, lingerMs)
      server.close(() => handler.closed())
    }
    server.on('error', (error) => {
      if (!isOpen || server.listening) return
      handler.failed(error)
      close(0)
    })
    const path = pathOf(endpoint)
    if (path) server.listen(path, () => isOpen && handler.bound(endpoint))
    else setImmediate(() => server.emit('error', invalid(endpoint)))
    return {
      close,
      send(id, frame) {
        const socket = sockets.get(id)
        if (socket) write(socket, frame)
        else setImmediate(() => isOpen && handler.disconnected(id))
      },
    }
  },

  connect(endpoint, { maxPartBytes }, handler) {
    let isOpen = true
    const socket = new Socket()
    read(socket, maxPartBytes, (frame) => isOpen && handler.frame(frame))
    socket.on('close', () =>
      handler.closed(isOpen ? `${endpoint}: ${socket.errored?.message ?? 'lost'}` : 'closed'),
    )
    const path = pathOf(endpoint)
    if (path) socket.connect(path, () => isOpen && handler.opened())
    else socket.destroy(invalid(endpoint))
    return {
      send: (frame) => void (socket.connecting || write(socket, frame)),
      close(lingerMs) {
        isOpen = false
        end(socket, lingerMs)
      },
    }
  },
}
