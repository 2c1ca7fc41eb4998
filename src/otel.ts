/** `rx-cluster/otel`: reports a node's traces and metrics to OpenTelemetry. */
export { type InstrumentOptions, instrument } from './otel/instrument.ts'
