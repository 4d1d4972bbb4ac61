/**
 * Holds a partition's state of one staged batch, and stores it in notes (replication/notes.ts):
 *
 *   "ID/"       := home key, a key of this partition, position, applied writes of the first step(varint)
 *   "ID/NUMBER" := piece
 */
import { readByteStrings, ByteReader } from '../../../base/byte-reader.js';
import { writeByteStrings, ByteWriter } from '../../../base/byte-writer.js';
import { toLatin1 } from '../../../base/bytes.js';
import { LargeMap } from '../../../base/large-map.js';
import { ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { BATCH_NOTE_TAG, type Note, type Notes } from '../../../core/replication/notes.js';
import { databaseOf, type DatabaseSet, setOfDatabase } from '../../../protocol/databases.js';
import { NO_EFFECTS } from '../../../core/store/log/effects.js';
import { decodePiece } from '../../../core/store/staged/pieces.js';
import { StagedBatch } from '../../../core/store/staged/staged-batch.js';
import type { Intent } from './records.js';

export class BatchLockset {
  /** The log time as of which hash fields are read. */
  readonly readTimeMs: number;
  staged = new StagedBatch();
  appliedWrites = 0;
  /** Set while a new primary has not read the keys of all pieces. Every key counts as locked until then. */
  isRestoring = false;
  isApplying = false;
  /** The stored size of its keys that would be evictable without their locks. */
  protectedBytes = 0;
  /** When the batch last advanced, on the monotonic clock. */
  progressAtMs = 0;
  /** The last value that was read, if it takes several responses. */
  largeReply: Uint8Array | undefined;
  /** The keys are kept here and not in the lock table, so that a million are released at no cost. */
  private readonly names = new LargeMap<true>();
  private usedDatabases: DatabaseSet = 0;
  /** The databases that it locks whole. Other classes only read it. */
  lockedDatabases: DatabaseSet = 0;
  /** Whether it has staged the flush of a database. */
  flushes = false;

  constructor(readTimeMs: number) {
    this.readTimeMs = readTimeMs;
  }

  add(key: Uint8Array): void {
    this.names.set(toLatin1(key), true);
    this.usedDatabases |= setOfDatabase(databaseOf(key));
  }

  addDatabases(databases: DatabaseSet): void {
    this.usedDatabases |= databases;
    this.lockedDatabases |= databases;
  }

  /** @param name The key in Latin-1. */
  locks(name: string): boolean {
    return this.isRestoring || this.names.has(name);
  }

  locksIn(databases: DatabaseSet): boolean {
    return this.isRestoring || (this.usedDatabases & databases) !== 0;
  }

  /** Adds the keys of inherited pieces. */
  *restoreLocks(): Paced<void> {
    let count = 0;
    for (const bytes of this.staged.pieces.values()) {
      const { keys, clears } = decodePiece(bytes);
      if (clears !== undefined) this.addDatabases(setOfDatabase(clears));
      for (const key of keys) {
        this.add(key);
        if (++count % (4 * ITEMS_PER_SLICE) === 0) yield;
      }
    }
    this.isRestoring = false;
  }

  headNote({ homeKey, keys }: Intent): Note {
    const writer = new ByteWriter().lengthAndBytes(homeKey);
    writeByteStrings(writer, keys);
    return { bytes: this.staged.writePosition(writer).varint(this.appliedWrites).written(), reservedBytes: 0 };
  }
}

/** Returns the name of a piece's note or, without a number, that of the batch's head. */
export function batchNoteName(id: string, number: number | '' = ''): string {
  return `${id}${BATCH_NOTE_TAG}${number}`;
}

/** Returns the intent that makes a lockset with pieces count as prepared. Its one key routes the outcome. */
export function intentOfBatch(homeKey: Uint8Array, keys: readonly Uint8Array[]): Intent {
  return { type: 'intent', homeKey, keys, patchedKeys: [], onCommit: NO_EFFECTS, onAbort: NO_EFFECTS };
}

export function* inheritedBatches({
  all,
}: Notes): Generator<{ readonly id: string; readonly intent: Intent; readonly batch: BatchLockset }, void> {
  for (const [name, { bytes }] of all) {
    if (!name.endsWith(BATCH_NOTE_TAG)) continue;
    const id = name.slice(0, -1);
    const reader = new ByteReader(bytes);
    const intent = intentOfBatch(reader.lengthAndBytes(), readByteStrings(reader));
    const batch = new BatchLockset(0);
    batch.staged.readPosition(reader);
    batch.appliedWrites = reader.varint();
    batch.isRestoring = true;
    const next = (): Note | undefined => all.get(batchNoteName(id, batch.staged.nextNumber));
    for (let note = next(); note !== undefined; note = next()) batch.staged.add(note.bytes);
    yield { id, intent, batch };
  }
}
