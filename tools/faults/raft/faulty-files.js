/** The files of a replica, whose disk can stall, run full, and lie. */

/** How long a lying disk keeps what it has reported as durable. */
const UNSYNCED_MS = 1_500

/** @returns the files, with `disk.set(state)`: `run`, `stall` or `full` */
export function faultyFiles(files, { isLying }) {
  const waiting = []
  let state = 'run'
  const methods = ['lock', 'list', 'rename', 'remove', 'syncFolder', 'close']
  const disk = {
    ...Object.fromEntries(methods.map((name) => [name, files[name].bind(files)])),
    open: (name, create, done) =>
      files.open(name, create, (error, file) => {
        if (error !== undefined) {
          done(error)
          return
        }
        file.size((sizeError, size) => {
          if (sizeError !== undefined) done(sizeError)
          else {
            const lies = isLying && name.startsWith('log-')
            done(undefined, lies ? lyingFile(file) : faultyFile(file, size))
          }
        })
      }),
    set: (next) => {
      state = next
      if (state !== 'stall') for (const end of waiting.splice(0)) end()
    },
  }

  const faultyFile = (file, sizeAtFirst) => {
    let size = sizeAtFirst
    return {
      size: (done) => file.size(done),
      read: (position, bytes, done) => file.read(position, bytes, done),
      close: (done) => file.close(done),
      truncate: (bytes, done) => {
        size = bytes
        file.truncate(bytes, done)
      },
      write: (position, parts, done) => {
        const end = position + bytesOf(parts)
        if (state === 'full' && end > size) {
          setImmediate(done, { code: 'ENOSPC', message: 'ENOSPC: no space left on device' })
          return
        }
        size = Math.max(size, end)
        file.write(position, parts, done)
      },
      sync: (done) =>
        file.sync((...result) => {
          if (state === 'stall') waiting.push(() => done(...result))
          else done(...result)
        }),
    }
  }
  return disk
}

/** A file that reports as durable what it still has in memory: a killed process loses that. */
function lyingFile(file) {
  let writes = []
  const flush = (next) => {
    const [first, ...rest] = writes
    writes = rest
    if (first === undefined) next()
    else file.write(first.position, first.parts, () => flush(next))
  }
  return {
    size: (done) => flush(() => file.size(done)),
    read: (position, bytes, done) => flush(() => file.read(position, bytes, done)),
    truncate: (size, done) => flush(() => file.truncate(size, done)),
    close: (done) => flush(() => file.close(done)),
    write: (position, parts, done) => {
      writes.push({ position, parts: parts.map((part) => part.slice()) })
      setTimeout(() => flush(() => undefined), UNSYNCED_MS)
      setImmediate(done)
    },
    sync: (done) => setImmediate(done),
  }
}

function bytesOf(parts) {
  return parts.reduce((sum, part) => sum + part.length, 0)
}
