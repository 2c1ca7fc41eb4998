/** A preload that closes the program's node at SIGUSR2, as the library does after a pid conflict. */
import { subscribe } from 'node:diagnostics_channel'

let node
subscribe('rx-cluster:event', ({ mailbox }) => (node ??= mailbox))
process.on('SIGUSR2', () => node.close())
