/**
 * A simple state machine on a Map, which serves as the oracle that optimized stores are tested against. Every rule is
 * written in the most obvious way, without regard to memory or speed.
 *
 * The state consists of a map from key to record; a heap of (expiry, key, version), from which overwritten records are
 * dropped when they reach the top; `timeMs`, the log time; and `lastVersion`, the number of writes that took effect,
 * from which versions are assigned. Invariants: versions never repeat, and no record's expiry is at or before `timeMs`.
 */
import { assertNever } from '../../src/base/assert.js';
import { concatBytes, copyBytes, EMPTY_BYTES, fromLatin1, toLatin1 } from '../../src/base/bytes.js';
import { Fnv32 } from '../../src/base/fnv.js';
import { LIMITS } from '../../src/base/limits.js';
import { encodeFields, fieldsIn } from '../../src/protocol/fields.js';
import { encodeValues, pageOf } from '../../src/core/store/collections/hash-answers.js';
import { encodeAny } from '../../src/protocol/codecs/any-value.js';
import { CompletionTable } from '../../src/core/store/completions/completion-table.js';
import { ALL_DATABASES, databaseOf, DATABASES } from '../../src/protocol/databases.js';
import { type LoggedWrite, UPLOAD_GONE } from '../../src/core/store/log/logged-writes.js';
import { encodeInteger } from '../../src/protocol/number-values.js';
import { lengthRefusal, overwritten } from '../../src/core/store/operations/append.js';
import { partOf } from '../../src/core/store/operations/get.js';
import { added, incremented } from '../../src/core/store/operations/increment.js';
import { isUnchanged, transactionRefusal } from '../../src/core/store/operations/transaction.js';
import { conditionHolds, expiryOf, mayExpireAt, timeLeftMs } from '../../src/core/store/operations/write-options.js';
import { type MemoryRules, NO_LIMIT } from '../../src/core/store/reclaim/memory-limiter.js';
import { MAX_LIFETIMES } from '../../src/core/store/reclaim/protection.js';
import {
  type KeyReply,
  type KvReply,
  type ReadReply,
  type ScanEntry,
  type WriteReply,
  wrongType,
} from '../../src/protocol/replies.js';
import { isWrite, type KeyRequest, type ReadRequest, type WriteRequest } from '../../src/protocol/requests.js';
import { LoggedBatches } from '../../src/core/store/staged/logged-batches.js';
import type { KvStore, StoreRestore, StoreSnapshot, StoreStats } from '../../src/core/store/store.js';
import { Heap } from './heap.js';
import { type MapRecord, MapStoreRestore, MapStoreSnapshot, type MapStoreState } from './map-store-snapshot.js';
interface Expiry {
  readonly atMs: number;
  readonly key: string;
  readonly version: number;
}

type Write<Type extends WriteRequest['type']> = Extract<WriteRequest, { type: Type }>;

export class MapStore implements KvStore {
  completions = new CompletionTable();
  /** It stays empty, because this store stages nothing. */
  readonly batches = new LoggedBatches();
  memoryRules = NO_LIMIT;
  clockOffsetMs = 0;
  /** This store does not model a pause. */
  expiryPause = undefined;
  pausesMaintenance = false;
  readonly isMaintaining = false;
  readonly lastKey = new Uint8Array();
  private records = new Map<string, MapRecord>();
  private readonly expiries = new Heap<Expiry>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.key < b.key));
  private heldBytes = 0;
  private lastVersion = 0;
  /** The unfinished large values, by upload number. */
  private uploads = new Map<number, Uint8Array | 'gone'>();
  private logTimeMs = 0;

  get timeMs(): number {
    return this.logTimeMs;
  }

  isMaintenanceDueAt(timeMs: number): boolean {
    return this.maintenanceDueMs <= timeMs;
  }

  get maintenanceDueMs(): number {
    this.dropStaleExpiries();
    return this.expiries.peek()?.atMs ?? Infinity;
  }

  advanceTime(timeMs: number): void {
    if (timeMs <= this.logTimeMs) return;
    this.logTimeMs = timeMs;
    for (;;) {
      this.dropStaleExpiries();
      const next = this.expiries.peek();
      if (next === undefined || next.atMs > timeMs) return;
      this.remove(next.key);
    }
  }

  /** This store has no memory limit. The setting is kept but has no effect. */
  setMemoryRules(rules: MemoryRules): void {
    this.memoryRules = rules;
  }

  applyReadMarks(): void {
    // Nothing is ever evicted.
  }

  readonly readMarkCount = 0;
  wantedLifetimes = MAX_LIFETIMES;

  takeReadMarks(): readonly number[] {
    return [];
  }

  discard(): void {
    this.completions = new CompletionTable();
    this.memoryRules = NO_LIMIT;
    this.records = new Map();
    this.uploads = new Map();
    this.dropStaleExpiries();
    this.heldBytes = this.lastVersion = this.logTimeMs = this.clockOffsetMs = 0;
  }

  onFounded(): void {
    // Nothing here depends on the cluster.
  }

  apply(write: WriteRequest): WriteReply;
  apply(write: LoggedWrite): WriteReply | undefined;
  apply(write: LoggedWrite): WriteReply | undefined {
    switch (write.type) {
      case 'piece':
        return this.addPiece(write);
      case 'finish':
        return this.finish(write);
      case 'execute':
        throw new Error('the oracle takes writes to collections whole');
      case 'drop':
        this.uploads.delete(write.upload);
        return undefined;
      case 'repack':
      case 'rewrite':
        return undefined;
      case 'set':
        return this.set(write);
      case 'delete':
        return this.delete(write);
      case 'expire':
        return this.expire(write);
      case 'stage':
      case 'resolve':
      case 'step':
        throw new Error('the map store stages no batches');
      case 'increment':
        return this.increment(write);
      case 'add':
        return this.add(write);
      case 'append':
        return this.append(write);
      case 'overwrite':
        return this.overwrite(write);
      case 'change-hash':
        return this.changeHash(write);
      case 'transaction':
        return this.transaction(write);
      case 'flush':
        return this.flush(write.database ?? 0);
      default:
        return assertNever(write, 'write');
    }
  }

  tagsOf(): undefined {
    return undefined;
  }

  setDictionaries(): void {
    // This store holds values uncompressed.
  }

  dropUploads(): void {
    this.uploads.clear();
  }

  read(request: ReadRequest, nowMs: number): ReadReply {
    switch (request.type) {
      case 'get': {
        const record = this.records.get(toLatin1(request.key));
        if (record === undefined) return { type: 'get', value: null, version: 0 };
        const { value, version } = record;
        const { of } = record;
        if (request.hash?.type === 'any') return { type: 'get', value: encodeAny(of, record.value), version };
        if (of !== (request.hash && (request.hash.of ?? 'hash'))) return wrongType(of);
        if (request.hash?.type === 'page') return { type: 'get', value: pageOf(0, value), version };
        if (request.hash?.type === 'fields') {
          const fields = fieldMap(record);
          return {
            type: 'get',
            value: encodeValues(request.hash.names.map((name) => fields.get(toLatin1(name)))),
            version,
          };
        }
        return {
          type: 'get',
          value: request.range ? value.slice(...partOf(value.length, request.range)) : value,
          version,
        };
      }
      case 'inspect': {
        const record = this.records.get(toLatin1(request.key));
        return {
          type: 'inspect',
          found: record !== undefined,
          version: record?.version ?? 0,
          valueBytes: record?.value.length ?? 0,
          ttlMs: record === undefined ? null : timeLeftMs(record.expiresAtMs, nowMs),
          expiresAtMs:
            record === undefined || record.expiresAtMs === Infinity ? null : record.expiresAtMs - this.clockOffsetMs,
          ...(record?.of === undefined ? {} : { fieldCount: fieldMap(record).size }),
          ...(record?.of === undefined || record.of === 'hash' ? {} : { of: record.of }),
        };
      }
      case 'scan':
        return this.scan(request, nowMs);
      case 'count':
        return this.count();
      default:
        return assertNever(request, 'read');
    }
  }

  stats(): StoreStats {
    const bytesFor = { live: this.heldBytes, dead: 0, unused: 0, table: 0, index: 0, lingering: 0, idle: 0 };
    return { keys: this.records.size, bytes: this.heldBytes, bytesFor };
  }

  stateHash(): string {
    const hash = new Fnv32().number(this.lastVersion).number(this.logTimeMs);
    for (const key of [...this.records.keys()].sort()) {
      const record = this.records.get(key);
      if (record === undefined) continue;
      hash.text(key).number(record.value.length).bytes(record.value).number(record.version).number(record.expiresAtMs);
    }
    for (const [upload, value] of this.uploads) {
      hash.number(upload);
      if (value !== 'gone') hash.number(value.length).bytes(value);
    }
    return hash.hex();
  }

  snapshot(): StoreSnapshot {
    return new MapStoreSnapshot({
      records: new Map(this.records),
      lastVersion: this.lastVersion,
      timeMs: this.logTimeMs,
      completions: this.completions.encode(),
      uploads: new Map(this.uploads),
    });
  }

  startRestore(): StoreRestore {
    return new MapStoreRestore((state) => this.replaceState(state));
  }

  private replaceState(state: MapStoreState): void {
    this.records = new Map();
    this.expiries.clear();
    this.heldBytes = 0;
    this.lastVersion = state.lastVersion;
    this.logTimeMs = state.timeMs;
    this.completions = new CompletionTable();
    for (const chunk of state.completions) this.completions.apply(chunk);
    this.uploads = new Map(state.uploads);
    for (const [key, record] of state.records) this.put(key, record);
  }

  private addPiece({ upload, at, bytes }: Extract<LoggedWrite, { type: 'piece' }>): WriteReply | undefined {
    const before = this.uploads.get(upload);
    if (before === 'gone') return UPLOAD_GONE;
    if (at !== (before?.length ?? 0)) return undefined;
    this.uploads.set(upload, concatBytes([before ?? EMPTY_BYTES, bytes]));
    return undefined;
  }

  private finish({ upload, totalBytes, write }: Extract<LoggedWrite, { type: 'finish' }>): WriteReply {
    const value = this.uploads.get(upload);
    this.uploads.delete(upload);
    if (value === undefined || value === 'gone' || value.length !== totalBytes) return UPLOAD_GONE;
    return this.apply({ ...write, value });
  }

  private set(write: Write<'set'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (write.returnOld && before?.of !== undefined) return wrongType(before.of);
    const old = write.returnOld ? (before?.value ?? null) : null;
    if (!conditionHolds(write.condition, before))
      return { type: 'set', applied: false, version: before?.version ?? 0, old };
    const expiresAtMs = expiryOf(write.lifetime, before, this);
    if (expiresAtMs <= this.logTimeMs) {
      this.remove(key);
      return { type: 'set', applied: true, version: 0, old };
    }
    const version = ++this.lastVersion;
    this.put(key, { value: copyBytes(write.value), version, expiresAtMs });
    return { type: 'set', applied: true, version, old };
  }

  private delete(write: Write<'delete'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (write.returnOld === true && before?.of !== undefined) return wrongType(before.of);
    const old = write.returnOld === true ? { old: before?.value ?? null } : {};
    const deleted = before !== undefined && conditionHolds(write.condition, before);
    if (deleted) this.remove(key);
    return { type: 'delete', deleted, ...old };
  }

  /** A change of only the TTL keeps the version, because the value has not changed. */
  private expire(write: Write<'expire'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (write.returnValue === true && before?.of !== undefined) return wrongType(before.of);
    const value = write.returnValue === true ? { value: before?.value ?? null } : {};
    if (before === undefined) return { type: 'expire', changed: false, applied: false, ...value };
    const expiresAtMs = expiryOf(write.lifetime, before, this);
    const applied = mayExpireAt(write.conditions, before.expiresAtMs, expiresAtMs);
    const changed = applied && expiresAtMs !== before.expiresAtMs;
    if (changed && expiresAtMs <= this.logTimeMs) this.remove(key);
    else if (changed) this.put(key, { ...before, expiresAtMs });
    return { type: 'expire', changed, applied, ...value };
  }

  private increment(write: Write<'increment'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (before?.of !== undefined) return wrongType(before.of);
    const value = incremented(before?.value, write.delta);
    if (typeof value !== 'bigint') return value;
    const version = ++this.lastVersion;
    this.put(key, { value: encodeInteger(value), version, expiresAtMs: before?.expiresAtMs ?? Infinity });
    return { type: 'increment', value, version };
  }

  private add(write: Write<'add'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (before?.of !== undefined) return wrongType(before.of);
    const value = added(before?.value, write.delta);
    if (typeof value !== 'string') return value;
    const version = ++this.lastVersion;
    this.put(key, { value: fromLatin1(value), version, expiresAtMs: before?.expiresAtMs ?? Infinity });
    return { type: 'add', value, version };
  }

  private overwrite(write: Write<'overwrite'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (before?.of !== undefined) return wrongType(before.of);
    const valueBytes = before?.value.length ?? 0;
    if (write.value.length === 0) return { type: 'overwrite', valueBytes, version: before?.version ?? 0 };
    const refusal = lengthRefusal(Math.max(valueBytes, write.offset + write.value.length));
    if (refusal !== undefined) return refusal;
    const value = overwritten(before?.value ?? EMPTY_BYTES, write.offset, write.value);
    const version = ++this.lastVersion;
    this.put(key, { value, version, expiresAtMs: before?.expiresAtMs ?? Infinity });
    return { type: 'overwrite', valueBytes: value.length, version };
  }

  private changeHash({ key: name, change }: Write<'change-hash'>): WriteReply {
    const key = toLatin1(name);
    const before = this.records.get(key);
    const of = change.of ?? 'hash';
    if (change.type === 'sweep') throw new Error('field expiry has a model of its own, in field-expiry.test.ts');
    if (change.type === 'rename') return this.renameFrom(key, toLatin1(change.from));
    if (before !== undefined && before.of !== of) return wrongType(before.of);
    const fields = fieldMap(before);
    let [count, isChanged] = [0, false];
    let value: Uint8Array | null = null;
    const set = (field: string, content: Uint8Array): void => {
      if (!fields.has(field)) count++;
      fields.set(field, copyBytes(content));
      isChanged = true;
    };
    if (change.type === 'set') {
      for (const field of change.fields) {
        const text = toLatin1(field.name);
        if (change.onlyNew !== true || !fields.has(text)) set(text, field.value);
      }
    } else if (change.type === 'remove') {
      for (const field of change.names) if (fields.delete(toLatin1(field))) count++;
      isChanged = count > 0;
    } else if (change.type === 'edit') {
      if (before !== undefined) for (const field of change.fields) set(toLatin1(field.name), field.value);
      for (const field of change.names) isChanged = fields.delete(toLatin1(field)) || isChanged;
      count = 0;
    } else {
      const text = toLatin1(change.name);
      const content = fields.get(text);
      const sum = change.type === 'add' ? added(content, change.delta) : incremented(content, change.delta);
      if (typeof sum === 'object') return sum;
      value = typeof sum === 'bigint' ? encodeInteger(sum) : fromLatin1(sum);
      set(text, value);
    }
    if (!isChanged) return { type: 'change-hash', count, value, version: before?.version ?? 0 };
    if (fields.size === 0) {
      this.remove(key);
      return { type: 'change-hash', count, value, version: 0 };
    }
    const version = ++this.lastVersion;
    const list = [...fields].map(([field, content]) => ({ name: fromLatin1(field), value: content }));
    this.put(key, { value: encodeFields(list), of, version, expiresAtMs: before?.expiresAtMs ?? Infinity });
    return { type: 'change-hash', count, value, version };
  }

  private renameFrom(key: string, from: string): WriteReply {
    const record = this.records.get(from);
    this.remove(key);
    if (record?.of === undefined) return { type: 'change-hash', count: 0, value: null, version: 0 };
    const version = ++this.lastVersion;
    this.remove(from);
    this.put(key, { ...record, version });
    return { type: 'change-hash', count: 0, value: null, version };
  }

  private transaction({ unchanged, requests }: Write<'transaction'>): WriteReply {
    const refusal = transactionRefusal(requests, (key) => this.records.get(toLatin1(key))?.value.length, true);
    if (refusal !== undefined) return refusal;
    if (!unchanged.every((seen) => isUnchanged(seen, this.records.get(toLatin1(seen.key)), this.clockOffsetMs))) {
      return { type: 'transaction', replies: null };
    }
    const replies: KvReply[] = [];
    let run: KeyRequest[] = [];
    for (const [at, request] of requests.entries()) {
      run.push(request);
      const next = requests[at + 1];
      const key = toLatin1(request.key);
      const isChange = request.type === 'change-hash' && next?.type === 'change-hash';
      const isSame = isChange && (request.change.of ?? 'hash') === (next.change.of ?? 'hash');
      const isContinued = isSame && toLatin1(next.key) === key;
      if (isContinued) continue;
      replies.push(...this.applyRun(key, run));
      run = [];
    }
    return { type: 'transaction', replies: replies as KeyReply[] };
  }

  /** Consecutive changes of one hash share a version, unless the hash is deleted between them. */
  private applyRun(key: string, run: readonly KeyRequest[]): readonly KvReply[] {
    const before = this.lastVersion;
    let deletesBetween = false;
    const replies = run.map((request, i) => {
      const reply = isWrite(request) ? this.apply(request) : this.read(request, this.logTimeMs);
      deletesBetween ||= i < run.length - 1 && !this.records.has(key);
      return reply;
    });
    const record = this.records.get(key);
    if (run.length === 1 || deletesBetween) return replies;
    const isChanged = record !== undefined && this.lastVersion > before;
    this.lastVersion = isChanged ? before + 1 : before;
    const version = isChanged ? this.lastVersion : (record?.version ?? 0);
    if (isChanged) this.put(key, { ...record, version });
    return replies.map((reply) => (reply.type === 'change-hash' ? { ...reply, version } : reply));
  }

  private append(write: Write<'append'>): WriteReply {
    const key = toLatin1(write.key);
    const before = this.records.get(key);
    if (before?.of !== undefined) return wrongType(before.of);
    const valueBytes = (before?.value.length ?? 0) + write.value.length;
    const refusal = lengthRefusal(valueBytes);
    if (refusal !== undefined) return refusal;
    const version = ++this.lastVersion;
    const value = concatBytes([before?.value ?? EMPTY_BYTES, write.value]);
    this.put(key, { value, version, expiresAtMs: before?.expiresAtMs ?? Infinity });
    return { type: 'append', valueBytes, version };
  }

  private count(): ReadReply {
    const databases = [...this.records.keys()].map((key) => databaseOf(fromLatin1(key)));
    const counts = Array.from(
      { length: DATABASES },
      (_, one) => databases.filter((database) => database === one).length,
    );
    const [keys = 0, ...otherDbKeys] = counts;
    return { type: 'count', keys, ...(otherDbKeys.some((count) => count > 0) ? { otherDbKeys } : {}) };
  }

  private flush(database: number): WriteReply {
    const matches = (key: string): boolean => databaseOf(fromLatin1(key)) === database;
    const keys = [...this.records.keys()];
    if (database !== ALL_DATABASES && (database > 0 || !keys.every(matches))) {
      const gone = keys.filter(matches);
      for (const key of gone) this.remove(key);
      return { type: 'flush', removed: gone.length };
    }
    const removed = this.records.size;
    this.records = new Map();
    this.expiries.clear();
    this.heldBytes = 0;
    for (const upload of this.uploads.keys()) this.uploads.set(upload, 'gone');
    return { type: 'flush', removed };
  }

  /** Scans in byte order. The cursor is the last key returned, after a byte that keeps it non-empty. */
  private scan(request: Extract<ReadRequest, { type: 'scan' }>, nowMs: number): ReadReply {
    const prefix = toLatin1(request.prefix);
    const after = request.cursor.length > 0 ? toLatin1(request.cursor.subarray(1)) : undefined;
    const matching: string[] = [];
    for (const [key, { of }] of this.records) {
      if (request.withValues && request.withHashes !== true && of !== undefined) continue;
      if (databaseOf(fromLatin1(key)) !== databaseOf(request.prefix)) continue;
      if (key.startsWith(prefix) && (after === undefined || key > after)) matching.push(key);
    }
    matching.sort();
    const entries: ScanEntry[] = [];
    let bytes = 0;
    for (const key of matching) {
      const record = this.records.get(key) as MapRecord;
      const value = request.withValues ? record.value : EMPTY_BYTES;
      bytes += key.length + value.length;
      if (entries.length === request.limit || (entries.length > 0 && bytes > LIMITS.maxScanPageBytes)) break;
      entries.push({
        key: fromLatin1(key),
        value,
        version: record.version,
        ttlMs: timeLeftMs(record.expiresAtMs, nowMs),
        ...(request.withHashes === true && record.of !== undefined ? { isHash: true } : {}),
        ...(request.withHashes === true && record.of !== undefined && record.of !== 'hash' ? { of: record.of } : {}),
      });
    }
    const last = matching[entries.length - 1];
    const more = last !== undefined && matching.length > entries.length;
    return { type: 'scan', entries, cursor: more ? concatBytes([CURSOR_MARK, fromLatin1(last)]) : EMPTY_BYTES };
  }

  private put(key: string, record: MapRecord): void {
    this.remove(key);
    this.records.set(key, record);
    this.heldBytes += key.length + record.value.length;
    if (record.expiresAtMs < Infinity) {
      this.expiries.push({ atMs: record.expiresAtMs, key, version: record.version });
    }
  }

  private remove(key: string): void {
    const record = this.records.get(key);
    if (record === undefined) return;
    this.records.delete(key);
    this.heldBytes -= key.length + record.value.length;
  }

  private dropStaleExpiries(): void {
    for (let next = this.expiries.peek(); next !== undefined; next = this.expiries.peek()) {
      const record = this.records.get(next.key);
      if (record !== undefined && record.version === next.version && record.expiresAtMs === next.atMs) return;
      this.expiries.pop();
    }
  }
}

function fieldMap(record: MapRecord | undefined): Map<string, Uint8Array> {
  return new Map(fieldsIn(record?.value ?? EMPTY_BYTES).map(({ name, value }) => [toLatin1(name), value]));
}

const CURSOR_MARK = Uint8Array.of(1);
