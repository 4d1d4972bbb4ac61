/** Defines the public exports of the package `dcache-client`. The package `dcache` has them too. */
import { recognizeOtherCopies } from './other-copies.js';

recognizeOtherCopies();

export { DcacheClient, type KeyState, type SetResult, type Versioned } from './client.js';
export { bufferCodec, jsonCodec, jsonCodecOf, stringCodec, type Codec } from './codec.js';
export type { JsonValue } from './json-types.js';
export { DcacheBatchError, type KeyFailure } from './multi-key.js';
export type {
  CallOptions,
  ComputeContext,
  DcacheClientOptions,
  DeleteOptions,
  ExpireOptions,
  GetOrSetOptions,
  Key,
  PrefixOptions,
  SetOptions,
} from './options.js';
export type { NearStatistics } from './near/near-cache.js';
export type { ClientEvents, ClusterChangeEvent, ConnectionEvent } from './events.js';
export type { RequestTrace } from './tracing.js';
export type { LossEvent } from './loss-watch.js';
export type { BytesKeys, ScanItem, ScanOptions } from './scan.js';
export type { SeenState, Transaction } from './transaction.js';
export { DcacheError, ERRORS, type ErrorCode, type Outcome } from '../base/errors.js';
export {
  type OpenTelemetryOptions,
  type OpenTelemetrySpan,
  type OpenTelemetryTracer,
  traceWithOpenTelemetry,
} from './open-telemetry.js';
