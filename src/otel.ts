/**
 * Reports a node's traces and metrics to OpenTelemetry.
 * @module rx-cluster/otel
 */
export { type InstrumentOptions, instrument } from './otel/instrument.ts'
