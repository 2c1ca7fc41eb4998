/** A worker beside the Socket.IO sample. It broadcasts each line of its input, and then prints it. */
const { createInterface } = require('node:readline')
const { createAdapter } = require('rx-cluster/socket.io')
const { Server } = require('socket.io')
const { joining } = require('./cluster.cjs')

const io = new Server({ adapter: createAdapter(joining, { emitOnly: true }) })
createInterface({ input: process.stdin }).on('line', (line) => {
  io.to('lobby').emit('news', Number(line))
  console.log(line)
})
