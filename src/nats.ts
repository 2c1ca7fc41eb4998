/** `rx-cluster/nats`: nodes on a NATS connection that the application owns. */
export { natsTransport } from './transports/nats/nats-transport.ts'
