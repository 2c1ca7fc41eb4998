/**
 * Simulated clusters, fault exploration, marble tests, and replay.
 * @module rx-cluster/testing
 */
export { simulate } from './testing/simulation/simulate.ts'
export { simulateAsync } from './testing/simulation/async/simulate-async.ts'
export { fake, type Fake, type FakeOptions } from './testing/simulation/async/fakes/fake.ts'
export { SimulationError } from './testing/simulation/checks/simulation-error.ts'
export type {
  AsyncProtocol,
  AsyncSimulationOptions,
  AsyncWorld,
  Local,
  Protocol,
  SimulatedLocal,
  SimulationOptions,
  Violation,
  World,
} from './testing/simulation/world.ts'
export type { Files, FilesCallback, FilesError, OpenFile } from './common/ports/files.ts'
export type { ByteRange } from './testing/simulation/disk/sim-file.ts'
export type { DiskRange } from './testing/simulation/disk/sim-disk.ts'
export type {
  ColdObservable,
  Expectation,
  Expectations,
  ObservableExpectation,
  SubscriptionsExpectation,
} from './testing/simulation/checks/expectations.ts'
export { type TestNodes, type TestNodesOptions, testNodes } from './testing/marbles/test-nodes.ts'
export type {
  CallFault,
  Conditions,
  Delay,
  DiskAction,
  EnvelopeFault,
  Fault,
  TimedFault,
  Path,
} from './testing/simulation/faults/fault.ts'
export type {
  NodeTraceEvent,
  ReceivedEvent,
  TraceEventOf,
  SentEvent,
  TraceEvent,
} from './node/recording/trace-event.ts'
export {
  type Leadership,
  oneLeaderPerTerm,
} from './testing/simulation/checks/one-leader-per-term.ts'
export type { OptionalFields } from './common/base/defined.ts'
export { parseFault, renderFault } from './testing/simulation/faults/fault-syntax.ts'
export { parseNetwork } from './testing/simulation/faults/parse-network.ts'

export { clusterCommand } from './testing/simulation/cluster-command/cluster-command.ts'
export {
  compareMarbleTest,
  rewriteMarbleTests,
  runMarbleTests,
} from './testing/marbles/run-marble-tests.ts'
export type { MarbleComparison } from './testing/marbles/run-marble-tests.ts'
export { parseMarbleTests } from './testing/marbles/parse.ts'
export { MarbleTestError } from './testing/marbles/marble-test.ts'
export type {
  MarbleCall,
  MarbleDefinition,
  MarbleFailure,
  MarbleLane,
  MarblePart,
  SourceRange,
  LocatedMarbleTest,
  MarbleTest,
} from './testing/marbles/marble-test.ts'
export type { MarbleDrawing, MarbleMark, MarbleSign } from './testing/marbles/drawing.ts'
export type { MarbleNotation, MarbleReference } from './testing/marbles/notation.ts'
export type { MarbleContext } from './testing/marbles/context.ts'
export { renderSvg } from './testing/marbles/svg/render-svg.ts'
export type { MarbleOutputs, MarbleRunner, MarbleCommand } from './testing/marbles/command.ts'

export { explore, type Exploration, type ExploreOptions } from './testing/explore/explore.ts'
export { type ExploreFailure, type FailureSize } from './testing/explore/failure.ts'
export { replay, replayAsync } from './testing/explore/replay.ts'
export type { ExploreReport } from './testing/explore/summary/explore-report.ts'
export type { ExploreWarning } from './testing/simulation/run-stats/counts.ts'
export type { Scenario } from './testing/explore/scenario.ts'
export { parsePlan, type Plan, renderPlan } from './testing/explore/shared/plan.ts'
export type { PlanCommand } from './testing/explore/shared/plan.ts'
export { chaos } from './testing/explore/faults/chaos.ts'
export {
  type ChaosKind,
  type ChaosOptions,
  DEFAULT_KINDS,
  DISK_KINDS,
} from './testing/explore/faults/chaos-options.ts'
export type { ShrinkOptions } from './testing/explore/shrink/shrink.ts'
export type { PlanRun } from './testing/explore/run/run-plan.ts'

export {
  type RegisterCall,
  type RegisterWorkloadOptions,
  registerWorkload,
} from './testing/explore/workload/register-workload.ts'
export { type CallRecord, recordCalls } from './testing/log-checks/record-calls.ts'
export { linearizableCalls } from './testing/log-checks/linearizable-calls.ts'
export { answersEveryCall } from './testing/log-checks/answers-every-call.ts'
export { type AppliedEntry, oneEntryPerIndex } from './testing/log-checks/one-entry-per-index.ts'

export { raftSafety } from './testing/raft-safety/raft-safety.ts'
export { simStorage } from './testing/simulation/disk/sim-storage.ts'
export { linearizable } from './testing/linearizable/linearizable.ts'
export type { LinearizableOptions } from './testing/linearizable/linearizable.ts'
export type { Linearizability, Model, Operation } from './testing/linearizable/history.ts'
export { renderHistory } from './testing/linearizable/render-history.ts'
export {
  type CounterInput,
  counterModel,
  type KeyValueInput,
  keyValueModel,
  type LockInput,
  lockModel,
  type LockState,
  type RegisterInput,
  registerModel,
  type RegisterState,
} from './testing/linearizable/models.ts'
export {
  type ModelEntry,
  type StoreInput,
  type StoreModelState,
  type StoreOutput,
  storeModel,
} from './testing/linearizable/store-model.ts'

export { replayRecording } from './testing/replay/replay-recording.ts'
export type { Replay, ReplayOptions } from './testing/replay/replay-recording.ts'
export type { Differences } from './testing/replay/differences.ts'
