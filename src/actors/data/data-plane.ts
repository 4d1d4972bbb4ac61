/**
 * The interface of a node's data side. Both modes implement it, so that the composition root (node/), the client
 * port and the metrics are independent of the mode. Raft mode is in node/raft-plane.ts, and ecc mode in actors/ecc/.
 */
import type { DcacheError } from '../../base/errors.js';
import type { MigrationState, ParityDisk } from '../../core/cluster/leases/heartbeat.js';
import type { ClusterMap } from '../../core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { TransferReport } from '../../core/recovery/transfer-watch.js';
import type { Caller, KvReply } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import type { FastRequest } from '../../core/store/scripts.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import type { Holdable } from '../../service/near/near-holds.js';
import type { ScrubRun } from '../../service/scrub-run.js';
import type { Compression } from '../compression/compression.js';
import type { ControlEvent } from '../control/events.js';
import type { Captures } from '../snapshots/capture.js';

export interface DataPlane {
  /**
   * @param request A validated request (store/requests.ts).
   * @param forwarded Whether it comes from another node, in which case it is never forwarded again.
   */
  ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void;
  /**
   * The fast path for a valid read that need not wait. Undefined means that the caller must use `ask`, as it always
   * must in raft mode.
   */
  tryFastRead?(request: FastRequest): KvReply | undefined;
  /** Returns what is needed to grant a near cache a hold on a key that the fast path has read in this step. */
  holdable?(key: Uint8Array): Holdable | undefined;
  /**
   * If the key is being changed on this node, calls `then` in a later step, once the change has completed or its
   * outcome can no longer be known. Returns false if it is not being changed.
   */
  whenSettled?(key: Uint8Array, then: () => void): boolean;
  /** Handles the control side's events, in order. Never throws: a failure is reported and stops the node. */
  onEvents(events: readonly ControlEvent[]): void;
  /**
   * Hands this node's primary roles over to other nodes while it keeps serving. Resolves when that is done or
   * impossible, within about ten seconds in any case. In raft mode it resolves immediately, because the only role there
   * is Raft leadership.
   */
  leave(): Promise<void>;
  /** Called first when the node stops, while it may still lead. */
  onStopping?(): void;
  /** Stops accepting requests, and resolves when every request in flight is answered or past its deadline. */
  drain(): Promise<void>;
  /** Aborts the requests still in flight, and releases the data side's resources. */
  stop(): void;
  /**
   * Checks all data on this node now, and repairs what is damaged. Throws INVALID_ARGUMENT if there is no redundancy to
   * repair from, and NO_LEADER while the node is not yet part of the cluster.
   */
  scrub(): ScrubRun;
  /** This node's part in backups. */
  readonly captures: Pick<Captures, 'step'>;
  /** Refuses all requests with this reason, until it is called with undefined. */
  setOutOfService(reason: string | undefined): void;
  /** Adds the advice to the errors of requests that time out, until it is called with undefined. */
  setTimingAdvice(advice: string | undefined): void;
  /** A human-readable reason why this node cannot serve now, or undefined if it can. */
  readonly notServing: string | undefined;
  /** The error for waiting requests when too few nodes are up, or undefined while waiting may still succeed. */
  readonly shortage: DcacheError | undefined;
  /**
   * A human-readable reason why this node does not yet count fully towards redundancy, so that no other node should be
   * stopped. Undefined when it does.
   */
  readonly notReady: string | undefined;
  readonly requestsInFlight: number;
  /** Returns a function that tells whether any write that has been accepted so far is still in flight. */
  watchWrites(): () => boolean;
  /** The last Raft index that the main thread has applied. */
  readonly appliedIndex: number;
  readonly storeStats: DataStats;
  /** Undefined without a memory limit, and while the node holds no group. */
  readonly writable: WritableMemory | undefined;
  readonly compression: Compression;
  /** The stores that this node may read. In ecc mode each key is in exactly one such store cluster-wide. */
  readonly stores: readonly SegmentStore[];
  /** Undefined until the control side has published a view. */
  readonly currentView: ClusterView | undefined;
  /** The cluster map, which names the primaries. Undefined in raft mode. */
  readonly map: ClusterMap | undefined;
  /** The ecc-mode report, rebuilt on every access. Undefined in raft mode. */
  readonly ecc: EccReport | undefined;
}

export interface DataStats {
  /**
   * In raft mode, the keys in the store. In ecc mode, the keys of the partitions of which this node is primary, so that
   * the sum over all nodes is the total.
   */
  readonly keys: number;
  /** Whether a primary on this node does not serve yet, so that its keys are not counted. */
  readonly isTakingOver?: boolean;
  /** The total bytes that the node holds, which is the sum of `bytesFor`. */
  readonly bytes: number;
  /** The part of that which is held only because there is room to put off cleaning (I151). */
  readonly deferredBytes?: number;
  /** Bytes by purpose: STORE_BYTES in raft mode, ECC_BYTES in ecc mode. The names and their order never change. */
  readonly bytesFor: Readonly<Record<string, number>>;
  /** The size of the parity shards that are on disk and not in memory, and so not part of `bytes`. Ecc mode only. */
  readonly parityDiskBytes?: number;
}

/**
 * The memory categories of a node in ecc mode:
 * - `live` and `dead`: current and obsolete records in the raw segments that it keeps as primary;
 * - `index`: the indexes of all its partitions;
 * - `parity`: the parity shards that are in memory;
 * - `tail`: replicas of other nodes' open segments, and the log behind them;
 * - `other`: segment tables, unused ends of segments, rebuilt segments and spare blocks.
 */
export const ECC_BYTES = ['live', 'dead', 'index', 'parity', 'tail', 'other'] as const;
export type EccBytes = Readonly<Record<(typeof ECC_BYTES)[number], number>>;

/** How far a node is from refusing writes. The status, the dashboard, `doctor` and the alerts all go by it. */
export interface WritableMemory {
  /** The memory that new data can still take, including what the policy would evict for it. */
  readonly writableBytes: number;
  /** The most memory that data can take, which is positive and at least `writableBytes`. */
  readonly capacityBytes: number;
}

/** Returns the figures as whole numbers within their bounds. */
export function writableMemory(writableBytes: number, capacityBytes: number): WritableMemory {
  const maxBytes = Math.max(1, Math.floor(capacityBytes));
  return { writableBytes: Math.max(0, Math.floor(Math.min(writableBytes, capacityBytes))), capacityBytes: maxBytes };
}

/** A node's memory budget in bytes. All fields are 0 without a memory limit. */
export interface EccMemory {
  readonly capBytes: number;
  /** The bytes still available to writes. */
  readonly freeBytes: number;
  /** The bytes withheld from writes and reserved for deletes, cleaning, releases and rebuilds. */
  readonly reserveBytes: number;
}

/** An ecc-mode node's view of the cluster map and of its own lease. */
export interface EccReport {
  /** Set while the map has a migration. */
  readonly migration?: MigrationState | undefined;
  /** The map as applied by the main thread. It has no groups until they have been created. */
  readonly map: ClusterMap;
  /** The Raft index up to which the map has been applied. */
  readonly mapIndex: number;
  readonly incarnation: number;
  /** The time left on this node's usable lease in ms, or 0 if it has none. */
  readonly leaseLeftMs: number;
  /** The node's memory budget under --max-memory. */
  readonly memory: EccMemory;
  /** The number of partitions of which this node is primary. */
  readonly primaryCount: number;
  /**
   * The groups that have lost more shards than the code tolerates and await an operator's decision, as last reported by
   * the leader.
   */
  readonly lostGroups: readonly number[];
  /** The progress of the learners that this node is resyncing. */
  readonly transfers: readonly TransferReport[];
  /** The bytes of segments retained although this node has left their group, so that they need not be sent again. */
  readonly candidateBytes: number;
  /**
   * The backoff in ms before the node retries a resync that did not fit its memory limit, or 0 if it is not backing
   * off.
   */
  readonly resyncPauseMs: number;
  /** The number of shard positions that fit the node's memory limit, including those that it holds. */
  readonly maxPositions: number;
  /** See `DataReport.roomBytes`. */
  readonly roomBytes?: number | undefined;
  /** See `DataReport.parityDisk`. */
  readonly parityDisk?: ParityDisk | undefined;
}
