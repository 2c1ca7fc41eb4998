/** The public API of `rx-cluster`. Importing it does not load any native addon. */
export { createNode } from './node/create-node.ts'
export { openNode } from './node/open-node.ts'
export { joinCluster } from './joining/join-cluster.ts'
export type { JoinOptions } from './joining/join-options.ts'
export type { NodeOptions, OpenNodeOptions } from './node/node-options.ts'
export type { ClusterNode } from './node/cluster-node.ts'
export type { Seed } from './node/admission/ask-members.ts'
export type { Admission, Admit } from './model/admission.ts'

export { BROADCAST, type Pid } from './model/pid.ts'
export {
  type Envelope,
  type EnvelopeHeaders,
  type Incarnation,
  type MsgId,
  type OutgoingEnvelope,
  type ReplyError,
  type Receipt,
  reply,
} from './model/envelope.ts'
export type { Link, Links, LinkState, Peer, Peers } from './model/peer.ts'
export type { DeadLetter, DeadReason, Outcome } from './model/dead-letter.ts'
export type { NodeEvent, RefusalReason } from './model/node-event.ts'
export type {
  CallStats,
  CertificateStats,
  Counters,
  DeadLetterCount,
  FlowStats,
  PeerStats,
  Stats,
} from './model/stats.ts'
export { expectErrors } from './observability/expect-errors.ts'
export { type Health, type HealthOptions, health } from './observability/health.ts'
export type { HealthProblem } from './observability/node-problems.ts'
export { type Logger, type LogOptions, logTo } from './observability/log-to.ts'
export { type MetricsOptions, metricsText } from './observability/metrics-text.ts'
export type { MeasuredNode } from './observability/metrics.ts'
export type {
  DeadLetterMessage,
  EventMessage,
  LateReplyMessage,
  OperationMessage,
  SendMessage,
} from './model/diagnostic-message.ts'
export { parseRecording, renderRecording } from './recording/recording-text.ts'
export type { RecordedPeer, Recording } from './recording/recording.ts'
export type { NodeTraceEvent } from './recording/trace-event.ts'
export type { ComputedAddresses, Config, Member } from './config/config.ts'
export type {
  CommonConfig,
  ComputedConfig,
  ConfigInput,
  ListConfig,
  MemberConfig,
  SelfConfig,
} from './config/config-input.ts'
export type { NatsConfig } from './model/nats.ts'
export type { TlsConfig, TlsOptions } from './model/tls.ts'
export type { Hardening } from './model/hardening.ts'
export type { LimitOptions, Limits, OnRestart, Overflow } from './model/limits.ts'
export {
  ClusterError,
  type ClusterErrorWith,
  ERROR_CODES,
  type ErrorCode,
  type ErrorDetails,
  isClusterError,
} from './model/cluster-error.ts'

export type { ChannelLimits } from './model/channel.ts'
export type { Channel, Mailbox, ReadyOptions, Receipts, ReplyConsumer } from './ports/mailbox.ts'
export type {
  AnySchema,
  DecodeResult,
  Decoder,
  InputOf,
  OutputOf,
  Schema,
  StandardIssue,
  StandardResult,
  StandardSchema,
  TypeGuard,
} from './ports/schema.ts'
export type { Environment } from './ports/environment.ts'
export type { Probe, SentHeader } from './ports/probe.ts'
export type { KeyPair } from './ports/keys.ts'
export type { BindingSecurity, ConnectionSecurity } from './ports/connection-security.ts'
export type {
  BindOptions,
  Binding,
  ConnectOptions,
  ConnectionHandler,
  Connection,
  ConnectionId,
  DescriptorBudget,
  Frame,
  BindingHandler,
  Transport,
  TransportOptions,
  TransportTraits,
} from './ports/transport.ts'

export * from './operators/bounded-merge-map.ts'
export * from './operators/broadcast.ts'
export * from './operators/group-by-peer.ts'
export * from './operators/dedupe.ts'
export * from './operators/from-peer.ts'
export * from './requests/handle.ts'
export * from './operators/heartbeat.ts'
export * from './operators/majority.ts'
export * from './operators/by-type.ts'
export * from './operators/decode-message.ts'
export * from './operators/quorum.ts'
export * from './requests/reply-with.ts'
export * from './requests/request.ts'
export * from './operators/retry-backoff.ts'
export * from './operators/detect-failures.ts'
export * from './operators/to-peer.ts'
export * from './operators/with-self.ts'
export type { Disk } from './storage/durable-file.ts'
export * from './storage/durable-log.ts'
export * from './storage/durable-state.ts'
export type { RequestDefinition } from './requests/request-definition.ts'
export * from './requests/define-request.ts'
export * from './typed/typed.ts'
export type { Decode, Decoded } from './messaging/decode-with.ts'
export type { FailedReply } from './messaging/reply-error.ts'
export type { ReplyOf } from './messaging/to-replies.ts'
export type { Random } from './base/seeded-random.ts'
export type { Sink } from './messaging/sink.ts'

export {
  type PresenceDefinition,
  type StreamDefinition,
  type TopicDefinition,
  definePresence,
  defineStream,
  defineTopic,
} from './flow/definitions.ts'
export * from './flow/observe.ts'
export type { ObserveOptions } from './flow/stream-call.ts'
export * from './flow/one-of.ts'
export * from './flow/presence/on-one-node.ts'
export * from './flow/publish.ts'
export * from './flow/serve.ts'
export * from './flow/track.ts'
export type { PublishOptions } from './flow/outgoing-headers.ts'
export { type Valve, createValve } from './flow/streams/valve.ts'
export * from './flow/topics/subject-token.ts'
export type { Missed, TopicMessage } from './flow/topics/topic-carrier.ts'
export type { HandlerContext, OneOf } from './ports/flow-port.ts'

export {
  memoryTransport,
  type MemoryTransportOptions,
} from './transports/memory/memory-transport.ts'
export { MemoryNetwork } from './transports/memory/memory-network.ts'
export type { ScheduleTask } from './transports/memory/task-queue.ts'

export * from './deprecated/default-limits.ts'
export * from './deprecated/operators.ts'
export type * from './deprecated/types.ts'
export type { NodeConfig } from './compat/node.ts'
