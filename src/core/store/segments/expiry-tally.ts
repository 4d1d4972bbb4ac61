/**
 * Counts the keys with a TTL in one segment, by database. A tally is derived from the records and is local to a node.
 * It is created when it is first needed, and then reads each record once, and once more when the record dies.
 */
import { databaseOf, MARK_BYTE } from '../../../protocol/databases.js';
import { type DeadKeys, isDeadKey, isKeyRecord, RecordView } from './record.js';

interface Records {
  readonly length: number;
  read(offset: number, view: RecordView): void;
  isLive(offset: number): boolean;
}

/** What decides which of a store's records count. */
type Source = DeadKeys & { readonly table: { readonly clears: { readonly count: number } } };

const RECORD = new RecordView();

export class ExpiryTally {
  private readonly dead: DeadKeys;
  private readonly clears: number;
  /** The counts cover the live records before `end`. Trailing databases without such keys are left out. */
  readonly counts: number[] = [];
  end = 0;

  constructor({ liveFrom, movedBelow, table }: Source) {
    this.clears = table.clears.count;
    this.dead = { liveFrom, movedBelow };
  }

  holdsFor({ liveFrom, movedBelow, table }: Source): boolean {
    return this.dead.liveFrom === liveFrom && this.dead.movedBelow === movedBelow && this.clears === table.clears.count;
  }

  /** Adds the records that have been appended since the last call. */
  extend(segment: Records): void {
    for (let offset = this.end; offset < segment.length; offset += RECORD.sizeBytes) {
      segment.read(offset, RECORD);
      // A damaged segment is replaced when it is verified, and its tally with it.
      if (!RECORD.endsWithin(segment.length)) break;
      if (segment.isLive(offset)) this.count(1);
    }
    this.end = segment.length;
  }

  onLiveChanged(segment: Records, offset: number, change: 1 | -1): void {
    if (offset >= this.end) return;
    segment.read(offset, RECORD);
    this.count(change);
  }

  private count(change: 1 | -1): void {
    if (RECORD.expiresAtMs === 0 || !isKeyRecord(RECORD.kind) || isDeadKey(this.dead, RECORD)) return;
    const database = RECORD.bytes[RECORD.keyStart] === MARK_BYTE ? databaseOf(RECORD.key()) : 0;
    while (this.counts.length <= database) this.counts.push(0);
    this.counts[database] = (this.counts[database] ?? 0) + change;
  }
}
