/**
 * Runs nodes over a NATS connection that the application owns.
 * @module rx-cluster/nats
 */
export { natsTransport } from './node/transports/nats/nats-transport.ts'
