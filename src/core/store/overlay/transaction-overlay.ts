/**
 * This module presents keys as a script or transaction sees them. Requests execute on the overlay by the store's rules
 * (commands/) without changing the store. At the end, their combined effect is returned as requests that have the same
 * effect on keys that are still as they were seen. Each field is written once.
 */
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LargeMap } from '../../../base/large-map.js';
import { finished, forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { markProgress } from '../../../base/progress.js';
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import type { Collection } from '../../../protocol/collection.js';
import { encodeAny } from '../../../protocol/codecs/any-value.js';
import { ALL_DATABASES, databaseOf, isInDatabase } from '../../../protocol/databases.js';
import type { CollectionFields, OpenCollection } from '../keyspace.js';
import { applyChange, namesOf } from '../operations/change-hash.js';
import type { ValueWriteCommand } from '../operations/command.js';
import type { RequestOf, GetRequest, HashChange, KeyRequest, SeenKey } from '../../../protocol/requests.js';
import { VALUE_WRITES } from '../operations/key-commands.js';
import { timeLeftMs } from '../operations/write-options.js';
import { renameSourceOf } from '../staged/suspended-ttls.js';
import {
  collectionEntry,
  type KeyReply,
  rejected,
  type ScanEntry,
  wrongType,
  wrongTypeError,
} from '../../../protocol/replies.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import { type CollectionHost, OverlayCollection } from './overlay-collection.js';
import { OverlayFields } from './overlay-fields.js';
import { type KeyListener, OverlayKey, type ReadKey, type RemoteKeys, Usage } from './overlay-key.js';
import { CHUNK_BYTES } from './patched-string.js';

export type { KeyListener, ReadKey };

type ValueWrite = keyof typeof VALUE_WRITES;

/** A key that a program has accessed, in its current state. */
export interface KnownKey {
  readonly key: Uint8Array;
  readonly exists: boolean;
  /** Whether it existed when it was first accessed since its database was last flushed. */
  readonly wasStored: boolean;
  /** Describes it as a scan without values would. */
  entry(): ScanEntry | undefined;
}

const READ_NOTHING: ReadKey = () => ({ type: 'get', value: null, version: 0 });
/** The key is not read, so it counts as watched. */
const READ_CLEARED: ReadKey = () => ({
  type: 'inspect',
  found: false,
  version: 0,
  valueBytes: 0,
  ttlMs: null,
  expiresAtMs: null,
  absence: 0,
});

export class TransactionOverlay implements CollectionHost {
  /** Is charged for each field of an open collection that is read or written. */
  meter: { onBytes(bytes: number, fields: number): void } | undefined;
  listener: KeyListener | undefined;
  /** Called after a write that leaves a list or sorted set larger than it is in the store. */
  onPushed: ((key: Uint8Array) => void) | undefined;
  /** Whether the keys that the running request opens do not count as used. */
  isNoTouch = false;
  /** Like `isNoTouch`, for the running command. */
  isProbing = false;
  /** Set for a cross-partition transaction. */
  remote: RemoteKeys | undefined;
  /** The collections that the running command has changed. */
  private unsaved: OverlayCollection[] = [];
  private keys = new LargeMap<OverlayKey>();
  /** The most recently requested key. A command requests its key several times with the same bytes. */
  private last: { readonly key: Uint8Array; readonly drafted: OverlayKey } | undefined;
  /** The renames of stored collections, in order. */
  private renames: KeyRequest[] = [];
  private read = READ_NOTHING;
  nowMs = 0;
  /** Expiry times up to this one have passed. It is `nowMs`, or 0 while expiry is paused. */
  expiredUpToMs = 0;
  usage = new Usage();
  /** The number of the running program. Other classes only read it. */
  script = 0;
  /** The number of the first program that has pushed to each key with blocked clients, by the key in Latin-1. */
  wokenBy: Map<string, number> | undefined;
  /** The databases whose stored keys are deleted before any other effect. Other classes only read it. */
  cleared: readonly number[] = NO_ITEMS;
  /** The writes by which WATCH notices the keys that were created before a flush (I180 b). */
  private forgotten: KeyRequest[] = [];
  private isMinimal = false;
  private supportsCollections = false;
  private readonly isExpiryPaused: () => boolean;

  constructor(isExpiryPaused: () => boolean = () => false) {
    this.isExpiryPaused = isExpiryPaused;
  }

  /**
   * Resets the overlay.
   * @param nowMs The time for all subsequent requests.
   * @param supportsCollections The value in the store's `MemoryRules`.
   */
  begin(read: ReadKey, nowMs: number, supportsCollections: boolean, remote?: RemoteKeys): void {
    this.remote = remote;
    this.wokenBy = undefined;
    this.keys = new LargeMap();
    this.last = undefined;
    this.renames = [];
    if (this.cleared.length > 0) [this.cleared, this.forgotten] = [NO_ITEMS, []];
    this.unsaved = [];
    this.read = read;
    this.nowMs = nowMs;
    this.expiredUpToMs = this.isExpiryPaused() ? 0 : nowMs;
    this.supportsCollections = supportsCollections;
  }

  /** Starts counting the usage of a request, which may be a batch of programs. */
  beginRequest(): void {
    this.usage = new Usage();
  }

  get keyCount(): number {
    return this.keys.size;
  }

  /** Marks the start of another client request. */
  nextScript(): void {
    this.script++;
    this.isNoTouch = this.isProbing = false;
  }

  /**
   * Executes a request. The bytes of request and reply are shared with the overlay and must not be modified.
   * @throws DcacheError if a key that cannot be stored would get a value.
   */
  execute(request: KeyRequest): KeyReply {
    const key = this.keyOf(request.key);
    switch (request.type) {
      case 'inspect':
        if (request.isUse === true && key.isReplaced) key.isUsedSinceWrite = true;
        return this.inspect(key);
      case 'get':
        return this.get(key, request);
      case 'change-hash':
        return this.change(key, request.change);
      default:
        return this.write(key, request);
    }
  }

  /** See `Keyspace`. Queue scripts keep returning to the same few collections, so the decoded form is reused. */
  open<Open extends OpenCollection>(
    name: Uint8Array,
    of: Collection,
    decode: (fields: CollectionFields) => Open,
  ): Open {
    const key = this.keyOf(name);
    if (key.content !== undefined && key.fields?.of !== of) throw wrongTypeError(key.type);
    const fields = key.fields ?? new OverlayFields(of);
    this.index(fields);
    // A collection keeps its kind, so the same function has decoded it.
    if (fields.opened?.isReusable === true) return fields.opened as Open;
    return (fields.opened = decode(new OverlayCollection(this, key, fields)));
  }

  /** Returns the bytes that were handled in order to read or overwrite `bytes` of a string. */
  costOfRange(name: Uint8Array, bytes: number, isWrite: boolean): number {
    const { valueBytes, fullReadBytes, isPatched } = this.keyOf(name);
    if (isWrite) return isPatched ? bytes + CHUNK_BYTES : valueBytes;
    return valueBytes > fullReadBytes ? bytes : valueBytes;
  }

  onField(bytes: number): void {
    markProgress();
    this.meter?.onBytes(bytes, 1);
  }

  onUnsaved(collection: OverlayCollection): void {
    this.unsaved.push(collection);
  }

  onSaved(key: OverlayKey, fields: OverlayFields): void {
    key.beginWrite(this.script);
    if (fields.fieldCount === 0) key.delete();
    else if (key.content === undefined) key.put(key.seen.key, fields, Infinity);
    key.endWrite();
    this.maybeReportPush(key);
  }

  private maybeReportPush({ fields, seen: { key }, valueBytes, storedBytes }: OverlayKey): void {
    if ((fields?.of === 'list' || fields?.of === 'zset') && key.length + valueBytes > storedBytes) this.onPushed?.(key);
  }

  /** Undoes the changes to open collections that the last command has not saved. */
  endCommand(): void {
    for (let last = this.unsaved.pop(); last !== undefined; last = this.unsaved.pop()) last.dropUnsaved();
  }

  /** The keys that have been accessed, in their original state. */
  get seen(): readonly SeenKey[] {
    let all: readonly SeenKey[] = NO_ITEMS;
    for (const { seen } of this.keys.values()) all = appended(all, seen);
    return all;
  }

  *knownKeys(): Generator<KnownKey, void> {
    for (const key of this.keys.values()) yield describe(key);
  }

  knownKey(key: Uint8Array): KnownKey | undefined {
    const known = this.keys.get(toLatin1(key));
    return known && describe(known);
  }

  /** @param database A database number, or ALL_DATABASES. */
  isCleared(database: number): boolean {
    return this.cleared.some((each) => each === database || each === ALL_DATABASES);
  }

  /**
   * Deletes all keys of a database, or of ALL_DATABASES, without reading them. Returns false, and does nothing, if a stored
   * collection has been renamed into or out of it, because that rename would come after the clearing (I191 a).
   */
  *tryClear(database: number): Paced<boolean> {
    const isInside = (key: Uint8Array): boolean => isInDatabase(key, database);
    if (this.renames.some((write) => isInside(renameSourceOf(write) ?? write.key) !== isInside(write.key)))
      return false;
    this.renames = this.renames.filter(({ key }) => !isInside(key));
    // A key that stayed known could have effects that build on its stored value.
    const kept = new LargeMap<OverlayKey>();
    yield* forEachPaced(this.keys, ([name, key]) => {
      if (!isInside(key.seen.key)) return kept.set(name, key);
      if (!key.isWritten || key.seen.absence === undefined) return;
      key.delete();
      this.forgotten.push(...key.lastWrites(false, []));
    });
    [this.keys, this.last] = [kept, undefined];
    if (!this.isCleared(database)) this.cleared = database === ALL_DATABASES ? [database] : [...this.cleared, database];
    return true;
  }

  /** Returns whether the key is still as a client saw it, taking the overlay's changes into account. */
  isUnchanged({ key, version, expiresAtMs }: SeenKey): boolean {
    const { seen, hasChanged } = this.keyOf(key);
    const ownersExpiry = seen.expiresAtMs === null ? null : seen.expiresAtMs + (this.remote?.skewOf(key) ?? 0);
    return !hasChanged && seen.version === version && ownersExpiry === expiresAtMs;
  }

  /** Returns the state in which the overlay has found a key. */
  seenOf(key: Uint8Array): SeenKey {
    return this.keyOf(key).seen;
  }

  /**
   * Returns all changes as requests. Stored collections are changed under their original keys, where the needs and cost
   * of the change can be determined in advance.
   */
  changes(): readonly KeyRequest[] {
    return finished(this.changesPaced());
  }

  *changesPaced(): Paced<readonly KeyRequest[]> {
    let edits: readonly KeyRequest[] = NO_ITEMS;
    let last: readonly KeyRequest[] = NO_ITEMS;
    let deletes: readonly KeyRequest[] = NO_ITEMS;
    let count = 0;
    for (const key of this.keys.values()) {
      for (count += 1 + (key.fields?.knownCount ?? 0); count >= ITEMS_PER_SLICE; count = 0) yield;
      if (!key.isWritten) continue;
      const { fields, seen } = key;
      const changes = fields === undefined ? [] : yield* fields.changes(this.remote !== undefined);
      if (fields?.stored !== undefined)
        for (const change of changes) edits = appended(edits, { type: 'change-hash', key: fields.stored.key, change });
      const comparison = key.compareDocument();
      const splices = comparison && (yield* comparison);
      for (const write of key.lastWrites(seen.version === 0 && this.renames.length === 0, changes, splices)) {
        if (key.content === undefined) deletes = appended(deletes, write);
        else last = appended(last, write);
      }
    }
    return edits.concat(this.forgotten, this.renames, last, deletes);
  }

  /** See `StagedResult`. */
  *growth(): Generator<{ readonly key: Uint8Array; readonly bytes: number }, void> {
    for (const { isWritten, seen, content, valueBytes, storedBytes } of this.keys.values()) {
      if (isWritten)
        yield { key: seen.key, bytes: (content === undefined ? 0 : seen.key.length + valueBytes) - storedBytes };
    }
  }

  /** Reduces the state kept for a staged program, whose keys the caller has locked. */
  minimizeState(): void {
    this.isMinimal = true;
  }

  private keyOf(key: Uint8Array): OverlayKey {
    const isUse = !this.isNoTouch && !this.isProbing;
    if (this.last?.key === key && (this.last.drafted.isUsed || !isUse)) return this.last.drafted;
    const name = toLatin1(key);
    let drafted = this.keys.get(name);
    if (drafted === undefined) {
      // It is always missing, so nothing depends on it and nothing is written to it.
      if (!isStorableKey(key)) return new OverlayKey(this, key, READ_NOTHING, this);
      let read: ReadKey = isUse ? this.read : (request) => this.read({ ...request, isNoTouch: true });
      if (this.cleared.length > 0 && this.isCleared(databaseOf(key))) read = READ_CLEARED;
      drafted = new OverlayKey(this, key, read, this, !this.isMinimal);
      this.keys.set(name, drafted);
    } else if (isUse && !drafted.isUsed && drafted.seen.version > 0) this.read({ type: 'inspect', key, isUse });
    drafted.isUsed ||= isUse;
    this.last = { key, drafted };
    return drafted;
  }

  private inspect({ content, fields, as, valueBytes, expiresAtMs: end, seen: { version } }: OverlayKey): KeyReply {
    const ttlMs = timeLeftMs(end, this.nowMs);
    const [type, found, expiresAtMs] = ['inspect' as const, content !== undefined, ttlMs === null ? null : end];
    if (as !== undefined) return { type, found, version, valueBytes, ttlMs, expiresAtMs, as };
    if (fields === undefined) return { type, found, version, valueBytes, ttlMs, expiresAtMs };
    const { of } = fields;
    const fieldCount = fields.fieldCount - (fields.stored?.expiredCount ?? 0);
    if (of === 'hash') return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount };
    return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount, of };
  }

  private get(key: OverlayKey, { hash, range, as }: GetRequest): KeyReply {
    const {
      content,
      fields,
      seen: { version },
    } = key;
    if (content === undefined) return { type: 'get', value: null, version: 0 };
    if (hash?.type !== 'any' && key.type !== (hash === undefined ? as : (hash.of ?? 'hash')))
      return wrongType(key.type);
    if (fields !== undefined && hash !== undefined) {
      if (hash.type === 'all' || hash.type === 'any') {
        key.checkSize();
        if (fields.isSlowToEncode) this.listener?.prepare(fields.encodeAll());
      } else this.index(fields);
      return { type: 'get', value: fields.answer(hash), version };
    }
    if (hash !== undefined) return { type: 'get', value: encodeAny(key.as, key.value()), version };
    return { type: 'get', value: range === undefined ? key.value() : key.range(range), version };
  }

  private write(key: OverlayKey, request: RequestOf<ValueWrite>): KeyReply {
    const command: ValueWriteCommand<ValueWrite> = VALUE_WRITES[request.type];
    key.beginWrite(this.script, request);
    try {
      return command.decide(key, request) as KeyReply; // a request is answered in kind
    } catch (error) {
      if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return rejected(error.code, error.message);
      throw error;
    } finally {
      key.endWrite();
    }
  }

  private change(key: OverlayKey, change: HashChange): KeyReply {
    key.beginWrite(this.script);
    if (change.type === 'rename') return this.rename(this.keyOf(change.from), key);
    const of = change.of ?? 'hash';
    if (key.content !== undefined && key.fields?.of !== of) return wrongType(key.type);
    const fields = key.fields ?? new OverlayFields(of);
    this.index(fields);
    if (fields.stored !== undefined) fields.readAhead(namesOf(change));
    const isAdopted = key.content === undefined && change.type === 'set' && change.distinctBytes !== undefined;
    const result = isAdopted
      ? { count: fields.adopt(change.fields, change.distinctBytes).fieldCount, value: null }
      : applyChange(fields, change);
    fields.opened = undefined;
    this.onSaved(key, fields);
    // Version 0 means that the collection is gone, so a new one must not have it.
    const version = fields.fieldCount === 0 ? 0 : Math.max(1, key.seen.version);
    return 'type' in result ? result : { type: 'change-hash', count: result.count, value: result.value, version };
  }

  private rename(from: OverlayKey, to: OverlayKey): KeyReply {
    const { key } = to.seen;
    let { fields } = from;
    if (fields === undefined) return wrongType(from.as);
    const { of, stored } = fields;
    if (stored !== undefined && this.supportsCollections && this.remote?.areColocated(from.seen.key, key) !== false) {
      this.renames.push({ type: 'change-hash', key, change: { type: 'rename', from: from.seen.key, of } });
    } else if (stored !== undefined) {
      from.checkSize();
      if (fields.isSlowToList) this.listener?.prepare(fields.listAll());
      fields = new OverlayFields(of).adopt(finished(fields.listAll()), fields.valueBytes);
    }
    // The decoded form writes to the old key.
    fields.opened = undefined;
    const { expiresAtMs } = from;
    from.beginWrite(this.script);
    from.delete();
    const version = to.put(key, fields, expiresAtMs);
    from.endWrite();
    to.endWrite();
    this.maybeReportPush(to);
    return { type: 'change-hash', count: 0, value: null, version };
  }

  private index(fields: OverlayFields): void {
    if (fields.isIndexed) return;
    if (this.listener === undefined) finished(fields.index());
    else this.listener.prepare(fields.index());
  }
}

function describe({ seen: { key, version }, content, fields, as }: OverlayKey): KnownKey {
  const entry = (): ScanEntry | undefined => {
    const plain = { key, value: EMPTY_BYTES, version, ttlMs: null };
    if (fields !== undefined) return collectionEntry(plain, fields.of);
    return content === undefined ? undefined : as === undefined ? plain : { ...plain, as };
  };
  return { key, exists: content !== undefined, wasStored: version > 0, entry };
}
