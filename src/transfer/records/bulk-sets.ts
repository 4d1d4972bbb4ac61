/** Groups the short strings of an import into bulk sets, each of which is one request and one log entry (I78 f). */
import type { KvRequest, SetRequest } from '../../core/store/requests.js';
import type { KvRecord } from './record.js';

/** A primary executes a bulk set in one event-loop iteration. */
export const MAX_BULK_BYTES = 256 * 1024;
/** What a key counts for beside its bytes. A primary reserves this much memory for each. */
const KEY_BYTES = 1024;

export class BulkSet {
  readonly records: KvRecord[] = [];
  readonly sets: SetRequest[] = [];
  bytes = 0;

  /** Call it only if there is a set. */
  toRequest(): KvRequest {
    return { type: 'transaction', key: this.sets[0]!.key, unchanged: [], requests: this.sets, isBulk: true };
  }
}

export class BulkSets {
  readonly all: BulkSet[] = [];
  private readonly maxBytes: number;
  /** The last one of each log. */
  private readonly open = new Map<number, BulkSet>();

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  add(log: number, record: KvRecord, set: SetRequest): void {
    const bytes = KEY_BYTES + set.key.length + set.value.length;
    let bulk = this.open.get(log);
    if (bulk === undefined || bulk.bytes + bytes > this.maxBytes) {
      this.open.set(log, (bulk = new BulkSet()));
      this.all.push(bulk);
    }
    bulk.records.push(record);
    bulk.sets.push(set);
    bulk.bytes += bytes;
  }
}
