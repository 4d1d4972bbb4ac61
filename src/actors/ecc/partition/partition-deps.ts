/** What the files that answer for one partition are given, and what they ask of one another (partition-service.ts). */
import type { DcacheError } from '../../../base/errors.js';
import type { Logger } from '../../../base/log.js';
import type { Repacking } from '../../../store/segments/repacking.js';
import type { KeyWrite, KvReply } from '../../../store/requests.js';
import type { ScriptEngine } from '../../../store/scripts.js';
import type { KeyEventBuffer } from '../../../store/watch/key-event-buffer.js';
import type { KeyWatch } from '../../../store/watch/key-watch.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PieceSizes } from '../../data/piece-sizes.js';
import type { Scheduler } from '../../runtime/scheduler.js';
import type { Slices } from '../../runtime/slices.js';
import type { NearHolds } from './near-holds.js';
import type { SegmentRebuilder } from '../ports.js';
import type { ReadConfirmation } from '../read-confirmation.js';
import type { LedPartition } from '../replica.js';
import type { Decisions } from './decisions.js';
import type { PartitionClock } from '../../../store/log/log-clock.js';

export interface PartitionServiceDeps {
  readonly position: number;
  readonly primary: LedPartition;
  readonly decisions: Decisions;
  /** Makes values smaller before they are stored. */
  pack(write: KeyWrite): KeyWrite;
  packValue(key: Uint8Array, value: Uint8Array): Uint8Array | undefined;
  readonly repacking: Repacking;
  readonly scripts?: ScriptEngine | undefined;
  readonly watch?: KeyWatch | undefined;
  readonly holds?: NearHolds | undefined;
  readonly rebuilder: SegmentRebuilder;
  readonly lease: { readonly isHeld: boolean };
  /** Undefined: the lease is enough. */
  readonly confirmation?: Pick<ReadConfirmation, 'confirm'> | undefined;
  readonly scheduler: Scheduler;
  readonly slices: Slices;
  /** Whether all members know the entry that ends all keys. */
  deletesKeysAtomically(): boolean;
  /** Whether they know collections of any size. */
  knowsCollections(): boolean;
  /** How large values are cut; by LIMITS if left out. */
  readonly pieceSizes?: PieceSizes | undefined;
  readonly logger: Logger;
  /** Decides what has expired. */
  readonly clock: Pick<PartitionClock, 'timeMs' | 'maybeLogTime'>;
  /** The most that a write may ever cost at this node. */
  readonly largestWriteBytes: () => number;
  /** Cleaning has written `movedBytes` once more, `evictions` values have been ended to make room. */
  onMemoryFreed(movedBytes: number, evictions: number): void;
  /** A write was refused for want of memory. */
  onRefused(): void;
  /** Whether the next two may have something to say. */
  isHindered(): boolean;
  /** Why waiting is of no use, for requests that cannot be decided now. */
  shortage(): DcacheError | undefined;
  /** Why no write is taken, though reads are answered. */
  diskTrouble?(): DcacheError | undefined;
  /** Whether a write could not be committed here, and had better wait for the next primary. */
  isDiskStuck?(): boolean;
  /** The log has grown: there is something to send. */
  onChanged(): void;
  /** Not decided here, to be routed anew. */
  giveBack(pending: PendingRequest): void;
}

/** The service of a partition, as those see it who decide for it. */
export interface Serving {
  /** This node is not the primary any more. */
  readonly hasEnded: boolean;
  /** No change begins, since the partition is about to be handed over. */
  readonly isDraining: boolean;
  readonly news: KeyEventBuffer;
  /** As `LedPartition.change`; whoever listens hears of it, and it is sent. */
  change<Result>(work: () => Result, isOneStep?: boolean): { readonly result: Result; readonly index: number };
  /** @param index everything that the reply rests on is committed with it. @param hasCommand the request has put something into the log itself */
  respond(pending: PendingRequest, reply: KvReply, index: number, hasCommand: boolean): void;
  /** Until the next progress, unless that is of no use. What has an entry in the log waits in any case. */
  wait(pending: PendingRequest, resume: () => void): void;
  /** Calls `resume` when the bytes of these segments are here. */
  rebuild(pending: PendingRequest, numbers: readonly number[], resume: () => void): void;
  /** Of a request that this primary cannot answer any more. */
  giveUp(pending: PendingRequest): void;
  onProgress(): void;
}
