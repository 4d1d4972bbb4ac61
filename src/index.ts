/** Defines the public exports of `import ... from 'dcache'`. */
export { DcacheClient, type KeyState, type SetResult, type Versioned } from './client/client.js';
export { bufferCodec, jsonCodec, jsonCodecOf, stringCodec, type Codec } from './client/codec.js';
export type { JsonValue } from './client/json-types.js';
export { DcacheBatchError, type KeyFailure } from './client/multi-key.js';
export type {
  CallOptions,
  DcacheClientOptions,
  DeleteOptions,
  ExpireOptions,
  Key,
  PrefixOptions,
  SetOptions,
} from './client/options.js';
export type { NearStatistics } from './client/near/near-cache.js';
export type { ClientEvents, ConnectionEvent } from './client/events.js';
export type { RequestTrace } from './client/tracing.js';
export type { LossEvent } from './client/loss-watch.js';
export type { BytesKeys, ScanItem, ScanOptions } from './client/scan.js';
export type { SeenState, Transaction } from './client/transaction.js';
export { DcacheError, ERRORS, type ErrorCode, type Outcome } from './base/errors.js';
export { startNode } from './node/embedded-node.js';
export type { StartedNode } from './node/start-node.js';
export type { NodeOptions } from './node/config/node-options.js';
export type { NodeListener } from './node/node-listener.js';
