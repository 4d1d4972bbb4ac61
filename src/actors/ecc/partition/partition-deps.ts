/**
 * Defines the dependencies of the modules that serve one partition, and the interfaces between them
 * (partition-service.ts).
 */
import type { DcacheError } from '../../../base/errors.js';
import type { Logger } from '../../../base/log.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import type { Recompression } from '../../../core/store/compression/recompression.js';
import type { PartitionClock } from '../../../core/store/log/log-clock.js';
import type { KvReply } from '../../../protocol/replies.js';
import type { KeyWrite } from '../../../protocol/requests.js';
import type { ScriptEngine } from '../../../core/store/scripts.js';
import type { KeyEventBuffer } from '../../../core/store/watch/key-event-buffer.js';
import type { KeyWatch } from '../../../core/store/watch/key-watch.js';
import type { NearHolds } from '../../../service/near/near-holds.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PieceSizes } from '../../data/piece-sizes.js';
import type { Rebuilder } from '../../recovery/ports.js';
import type { ReadConfirmation } from '../read-confirmation.js';
import type { TransactionDeps } from '../transactions/transaction-deps.js';
import type { Decisions } from './decisions.js';
import type { RequestRecords } from './request-records.js';
import type { ReclaimWork } from './partition-maintenance.js';
import type { Quarantines } from '../../../core/cluster/containment/quarantines.js';
import type { PausableJob } from '../../../core/cluster/containment/strikes.js';
import type { ErrorBoundary } from './error-boundary.js';

export interface PartitionServiceDeps {
  readonly position: number;
  /** Whether the partition is the target of a migration, so that only its sources change it (I71 a). */
  readonly isImporting?: boolean;
  readonly primary: PrimaryPartition;
  readonly decisions: Decisions;
  readonly transactions: TransactionDeps;
  /** Compresses a write's values before they are stored. */
  compress(write: KeyWrite): KeyWrite;
  readonly recompression: Recompression;
  readonly scripts?: ScriptEngine | undefined;
  readonly watch?: KeyWatch | undefined;
  readonly holds?: NearHolds | undefined;
  readonly rebuilder: Rebuilder;
  readonly lease: { readonly isHeld: boolean };
  /** If undefined, the lease suffices for reads. */
  readonly confirmation?: Pick<ReadConfirmation, 'confirm'> | undefined;
  /** Its tasks pass `boundary`. */
  readonly scheduler: Scheduler;
  readonly boundary: ErrorBoundary;
  quarantines(): Pick<Quarantines, 'ofKey'>;
  /** Returns whether that job of this partition is quarantined. */
  isPaused(job: PausableJob): boolean;
  /** How large values are split. Defaults to the values in LIMITS. */
  readonly pieceSizes?: PieceSizes | undefined;
  readonly logger: Logger;
  /** The clock that decides expiry. */
  readonly clock: Pick<PartitionClock, 'timeMs' | 'maybeLogTime'>;
  /** Returns the largest cost that this node can ever admit for one write. */
  readonly largestWriteBytes: () => number;
  /** Reports what was done to free memory since the last call. */
  onMemoryFreed(work: ReclaimWork): void;
  /** Called when a write is refused for lack of memory. */
  onRefused(): void;
  /** Returns whether `shortage`, `diskProblem` or `replicaRefusal` may report a problem. */
  isImpaired(): boolean;
  /** Returns the error for requests that cannot execute now, if waiting is futile. */
  shortage(): DcacheError | undefined;
  /** Returns the error for writes while only reads can be served. */
  diskProblem?(): DcacheError | undefined;
  /** Returns the error for new writes while too few members are in sync (I64). */
  replicaRefusal?(): DcacheError | undefined;
  /** Returns whether a write could not be committed here and should wait for the next primary. */
  isDiskStuck?(): boolean;
  /** See `PartitionMaintenanceDeps`. */
  sendEvictionNotices(stripe: number): void;
  /** Called when the log has new entries to send. */
  onChanged(): void;
  /** Returns a request that was not executed here to the router. */
  release(pending: PendingRequest): void;
}

/** How far a source is with its fence (reshape/migration-source.ts). */
export type MigrationStage = 'open' | 'closing' | 'draining';

/** The interface of a partition's service for the modules that execute its requests. */
export interface Serving {
  /** Whether this node has ceased to be the primary. */
  readonly hasEnded: boolean;
  /** Whether new changes are blocked because the partition is paused, or about to be handed over or fenced. */
  readonly isDraining: boolean;
  readonly migrationStage: MigrationStage;
  /** Whether a backup is being cut, for which even a flush in progress waits. */
  readonly isPaused: boolean;
  readonly mayIssueHolds: boolean;
  readonly keyEvents: KeyEventBuffer;
  /** Like `PrimaryPartition.change`, but also notifies subscribers and schedules replication. */
  change<Result>(work: () => Result, isOneStep?: boolean): { readonly result: Result; readonly index: number };
  /**
   * @param index The log index that must be committed before the reply is sent.
   * @param hasCommand Whether the request has itself written to the log.
   */
  respond(pending: PendingRequest, reply: KvReply, index: number, hasCommand: boolean): void;
  /** Works like `respond`, for a request that holds no decoded records and whose `recalls` are set. */
  answerFrom(pending: PendingRequest, reply: KvReply, index: number, hasCommand: boolean): void;
  /**
   * Parks the request until the next progress, unless waiting is futile. A request with an entry in the log always
   * waits.
   */
  wait(pending: PendingRequest, resume: () => void): void;
  readonly records: RequestRecords;
  /** Gives up a request that this primary can no longer answer. */
  returnToRouter(pending: PendingRequest): void;
  onProgress(): void;
}

/** Returns whether the write has been resolved, and so must not take effect any more (I84). */
export function isFenced({ primary }: PartitionServiceDeps, { writeId }: PendingRequest): boolean {
  return writeId !== undefined && primary.completions.isFenced(writeId);
}
