/**
 * An adapter that lets the Socket.IO servers of a cluster act as one.
 * @module rx-cluster/socket.io
 */
export { type AdapterOptions, createAdapter } from './socket-io/create-adapter.ts'
