/** `rx-cluster/nats`: runs nodes over a NATS connection that the application owns. */
export { natsTransport } from './node/transports/nats/nats-transport.ts'
