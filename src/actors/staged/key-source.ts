/** Defines how a staged program locks and reads keys. Each mode implements it. */
import type { SlotTable } from '../../core/cluster/map/slot-table.js';
import type { DatabasePart } from '../../core/store/overlay/locked-databases.js';
import type { ReadKey, RemoteKeys } from '../../core/store/overlay/overlay-key.js';
import type { GetReply, KvReply, ReadReply } from '../../protocol/replies.js';
import type { GetRequest, KvRequest } from '../../protocol/requests.js';
import type { KeySnapshot } from '../locked-keys/key-snapshots.js';

/** Signals that an attempt has lost a lock or seen a key change. It has had no effect. */
export class Conflict extends Error {}

/** An inspect locks its key. A get is for a key that is locked. */
export type StagedRead = Parameters<ReadKey>[0];

export type DatabaseRead = Extract<KvRequest, { readonly type: 'scan' | 'count' }>;

export interface ReadReceiver {
  /** @param snapshot Null for a missing key. */
  onLocked(key: Uint8Array, snapshot: KeySnapshot | null): void;
  /** Precedes `onLocked` for a missing key of another partition that is watched (I180). */
  onAbsence(key: Uint8Array, absence: number): void;
  /** @throws Conflict if the key has expired, or has been evicted or changed. */
  onValue(read: GetRequest, reply: GetReply): void;
  onTooLarge(read: GetRequest): void;
}

export interface KeySource extends Pick<RemoteKeys, 'areColocated' | 'skewOf'> {
  /** Returns whether the key's value can usually be read in place. */
  isLocal(key: Uint8Array): boolean;
  /** Locks a local key, and returns it as `onLocked` would get it. Returns undefined if that needs `fetch`. */
  tryLock(key: Uint8Array): KeySnapshot | null | undefined;
  /** Returns the absence of a locked local key that is missing and watched (I180). */
  absenceOf(key: Uint8Array): number | undefined;
  /** Reads a locked key in place. Returns undefined if that needs `fetch`. */
  tryRead(read: GetRequest): ReadReply | undefined;
  /** Answers each read once. It and `pause` reject with a Conflict once the attempt cannot succeed. */
  fetch(reads: readonly StagedRead[], receiver: ReadReceiver): Promise<void>;
  /** The division of the slots in ecc mode. */
  readonly slots: SlotTable | undefined;
  /** Resolves once no other request can change a key of the part. It rejects like `fetch`. */
  lockDatabase(part: DatabasePart): Promise<void>;
  /** Answers a scan or count of a locked database. */
  read(request: DatabaseRead): Promise<KvReply>;
  /** Lets other requests run. */
  pause(): Promise<void>;
}

/**
 * Returns the TTL up to which an attempt copies the keys that it locks, because they may expire before it ends (I54 c).
 * @param failedMs The duration of the previous attempt, if any.
 */
export function copyHorizonMs(failedMs: number | undefined): number {
  return failedMs === undefined ? 0 : Math.ceil(1_000 + 4 * failedMs);
}
