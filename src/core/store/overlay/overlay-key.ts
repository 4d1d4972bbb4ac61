/**
 * This module represents one key of an overlay, with its original and its current state. String commands execute on it
 * as they do on a store (commands/).
 */
import { assert } from '../../../base/assert.js';
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { Collection } from '../../../protocol/collection.js';
import type { DocumentKind } from '../../../protocol/data-types.js';
import type { ExpiryPause } from '../log/expiry-pause.js';
import type { ValueKeys } from '../operations/command.js';
import {
  type RequestOf,
  ALWAYS,
  NO_EXPIRY,
  type GetRequest,
  type HashChange,
  type KeyRequest,
  type Lifetime,
  type SeenKey,
  replacement,
} from '../../../protocol/requests.js';
import { partOf } from '../operations/get.js';
import type { CurrentValue } from '../operations/write-options.js';
import {
  type ReadReply,
  type Rejection,
  type WriteReply,
  wrongTypeError,
  throwIfUndecodable,
} from '../../../protocol/replies.js';
import { checkKey, tooLongToRead } from '../../../protocol/request-checks.js';
import { STANDARD_LAYOUT } from '../segments/layout.js';
import { longestPatchedKey } from '../segments/patches.js';
import { splicesBetween } from './document-diff.js';
import type { LockedDatabases } from './locked-databases.js';
import { OverlayFields } from './overlay-fields.js';
import { CHUNK_BYTES, PatchedString } from './patched-string.js';

/** Reads the current state of a stored key. */
export type ReadKey = (request: Extract<KeyRequest, { readonly type: 'get' | 'inspect' }>) => ReadReply;

/**
 * Describes keys that were read from several partitions. Their owners have decided what has expired, and the overlay's
 * writes are applied later, so these must not depend on a value that may have expired or been evicted by then.
 */
export interface RemoteKeys {
  /** Gives the same numbers in each run of the programs. */
  readonly random: () => number;
  /** Returns whether some read has been answered by a guess, so that a command may see inconsistent data. */
  isGuessing(): boolean;
  areColocated(a: Uint8Array, b: Uint8Array): boolean;
  /** Returns what has been subtracted from the key's expiry time, because its owner's clock differs. */
  skewOf(key: Uint8Array): number;
  /** Returns the number of clients that are blocked on the key. */
  consumersOf(key: Uint8Array): number;
  /** Returns the age that the key's reservation had when the key was locked (watch/reservations.ts). */
  reservedMs?(key: Uint8Array): number | undefined;
  /**
   * Announces a key of the next command of a staged program. If it returns true for any of them, the program should
   * pause before that command, so that they are fetched.
   */
  readonly prefetch?: (key: Uint8Array) => boolean;
  /** Set for a staged program at the node that coordinates it. */
  readonly databases?: LockedDatabases;
  /** Receives an estimate of the memory that a staged run holds, after each time slice. */
  readonly onUsage?: (bytes: number) => void;
}

/** The command that is running on an overlay. */
export interface KeyListener {
  onCreated(key: Uint8Array): void;
  onDeleted(key: Uint8Array): void;
  /** Called before a value above `LIMITS.maxTransactionBytes` is read whole. It may throw to abort the program. */
  onWholeRead(bytes: number): void;
  /** Does long work that the command needs. It may throw instead, and repeat the command after pacing the work. */
  prepare(work: Paced<unknown>): void;
  /** Receives the size of a large element or range that is read, or 0 before other work that needs time slices. It may throw. */
  onLargeElements(bytes: number): void;
}

/** What a request has read from the store, and what its effects write. Neither counts the same bytes twice. */
export class Usage {
  readBytes = 0;
  writtenBytes = 0;
  writtenKeys = 0;
  writtenFields = 0;
  /** The number of write requests and saves. */
  writes = 0;
}

/** All reads that have not been fetched share one rejection, and a stack trace for each would cost more than the run. */
const ERRORS = new WeakMap<Rejection, DcacheError>();

function errorOf(rejection: Rejection): DcacheError {
  let error = ERRORS.get(rejection);
  if (error === undefined) ERRORS.set(rejection, (error = new DcacheError(rejection.code, rejection.message)));
  return error;
}

interface OverlayTime {
  readonly nowMs: number;
  readonly expiredUpToMs: number;
}

export class OverlayKey implements ValueKeys {
  readonly seen: SeenKey;
  /** During a pause of expiry it is 0, because only the store knows where its clock has stopped. */
  readonly timeMs: number;
  readonly expiryPause: ExpiryPause | undefined;
  /** An overlay has only wall-clock times, because it reads and writes the store as a client does. */
  readonly clockOffsetMs = 0;
  /**
   * The key's content. A number is the length of a stored string that has not been read yet, or of a patched one.
   * Undefined means that the key does not exist.
   */
  content: Uint8Array | number | OverlayFields | undefined;
  /** The kind of document, if the content is one. */
  as: DocumentKind | undefined;
  /** The expiry time, or Infinity if the key never expires. */
  expiresAtMs = Infinity;
  /** Whether a write was requested, even if it changed nothing. */
  isWritten = false;
  /** Whether the stored value has been replaced or deleted. */
  isReplaced = false;
  /** Whether the store has counted a use of the key, and whether it must count one of a value that it does not have yet. */
  isUsed = false;
  isUsedSinceWrite = false;
  /** Whether the store still has the key although it has expired. */
  readonly isExpired: boolean;
  /** The size of the stored key with its value, or 0 if there is none. */
  readonly storedBytes: number = 0;
  /** The last script's only write, if it describes the change to a string compactly. */
  private onlyWrite: KeyRequest | undefined;
  /** The string as the last script found it, while that has only appended to it and changed its TTL. */
  private appendedTo: { readonly valueBytes: number; readonly expiresAtMs: number } | undefined;
  /** The number of the script that made `onlyWrite`. */
  private writtenBy = 0;
  /**
   * The writes of earlier scripts to a string. Each value gets its own version, as users of the client library expect.
   */
  private earlier: KeyRequest[] | undefined;
  /** Set while parts of the string are overwritten. `first` are the writes that produce what they apply to. */
  private patched: { readonly string: PatchedString; readonly first: readonly KeyRequest[] } | undefined;
  /** The stored text of a document that has been read, while the key has held nothing but documents since (I121). */
  private storedText: Uint8Array | undefined;
  /** This key's share of the overlay's usage. */
  private readBytes = 0;
  private writtenBytes = 0;
  private writtenFields = 0;
  private readonly read: ReadKey;
  private readonly overlay: {
    readonly listener: KeyListener | undefined;
    readonly remote: RemoteKeys | undefined;
    readonly usage: Usage;
  };

  /** @param isStoreStable Whether the store stays unchanged for as long as the key is used. */
  constructor(overlay: OverlayKey['overlay'], key: Uint8Array, read: ReadKey, time: OverlayTime, isStoreStable = true) {
    this.overlay = overlay;
    this.read = read;
    this.timeMs = time.expiredUpToMs;
    this.expiryPause = time.expiredUpToMs < time.nowMs ? { sinceMs: 0, nowMs: time.nowMs } : undefined;
    const found = read({ type: 'inspect', key, opens: true });
    throwIfUndecodable(found);
    // An expired key is removed before a transaction sees it.
    this.isExpired =
      overlay.remote === undefined &&
      found.type === 'inspect' &&
      found.found &&
      (found.expiresAtMs ?? Infinity) <= this.timeMs;
    if (found.type !== 'inspect' || !found.found || this.isExpired) {
      const absence = found.type === 'inspect' ? found.absence : undefined;
      this.seen =
        absence === undefined
          ? { key, version: 0, expiresAtMs: null }
          : { key, version: 0, expiresAtMs: null, absence };
      return;
    }
    const { version, valueBytes, fieldCount, of = 'hash', reader, expiredCount = 0 } = found;
    const expiresAtMs = found.expiresAtMs ?? Infinity;
    this.seen = { key, version, expiresAtMs: found.expiresAtMs };
    this.storedBytes = key.length + valueBytes;
    this.as = found.as;
    this.expiresAtMs = expiresAtMs;
    this.content =
      fieldCount === undefined
        ? valueBytes
        : new OverlayFields(of, {
            key,
            fieldCount,
            expiredCount,
            valueBytes,
            expiresAtMs,
            reader: isStoreStable ? reader : undefined,
            overflowBytes: reader?.overflowBytes ?? 0,
            onLargeElements: (bytes) => overlay.listener?.onLargeElements(bytes),
            answer: (hash) => this.ask({ type: 'get', key, hash }),
          });
  }

  /** The key's collection, or undefined if it has none. */
  get fields(): OverlayFields | undefined {
    return this.content instanceof OverlayFields ? this.content : undefined;
  }

  /** Undefined for a string or a missing key. */
  get type(): Collection | DocumentKind | undefined {
    return this.fields?.of ?? this.as;
  }

  get hasChanged(): boolean {
    return (
      this.isReplaced || this.expiresAtMs !== (this.seen.expiresAtMs ?? Infinity) || (this.fields?.changeCount ?? 0) > 0
    );
  }

  /** The plan of a batch applies the lower limit of a cluster that is being upgraded. */
  get maxValueBytes(): number {
    return LIMITS.maxValueBytes;
  }

  get segments(): this {
    return this;
  }

  get entry(): this {
    return this;
  }

  get valueBytes(): number {
    const { content = 0 } = this;
    return typeof content === 'number'
      ? content
      : content instanceof OverlayFields
        ? content.valueBytes
        : content.length;
  }

  /** Returns the value of a string. Its bytes must not be modified. */
  value(): Uint8Array {
    if (typeof this.content === 'number') {
      if (this.content > LIMITS.maxValueBytes) throw tooLongToRead(this.content);
      this.checkSize();
      if (this.patched !== undefined) return this.patched.string.read(0, this.content);
      this.content = this.ask({ type: 'get', key: this.seen.key }) ?? EMPTY_BYTES;
      if (this.as !== undefined) this.storedText = this.content;
    }
    assert(this.content instanceof Uint8Array, 'a string has been found');
    return this.content;
  }

  /** Returns a range of a string. A short range of a large string is read without the rest. */
  range(range: NonNullable<GetRequest['range']>): Uint8Array {
    const { content, valueBytes } = this;
    const [from, end] = partOf(valueBytes, range);
    if (valueBytes > LIMITS.maxAssembledBytes) {
      if (end - from > LIMITS.maxValueBytes) throw tooLongToRead(end - from);
      if (end - from > LIMITS.maxTransactionBytes) this.overlay.listener?.onLargeElements(end - from);
      return this.patched?.string.read(from, end) ?? this.readStored(from, end);
    }
    if (typeof content !== 'number' || valueBytes <= this.fullReadBytes || end - from > LIMITS.maxTransactionBytes)
      return this.value().subarray(from, end);
    if (this.patched !== undefined) return this.patched.string.read(from, end);
    const chunk = from - (from % CHUNK_BYTES);
    // Nearby reads and a patch then need no further round trip.
    if (this.overlay.remote !== undefined && from < end && end <= chunk + CHUNK_BYTES)
      return this.readStored(chunk, Math.min(chunk + CHUNK_BYTES, valueBytes)).subarray(from - chunk, end - chunk);
    return this.ask({ type: 'get', key: this.seen.key, range }) ?? EMPTY_BYTES;
  }

  /** A string up to this size is read whole, because it is one record or because each read is a round trip. */
  get fullReadBytes(): number {
    return this.overlay.remote === undefined ? STANDARD_LAYOUT.fragmentAboveBytes : THRESHOLDS.remoteFullReadBytes;
  }

  get isPatched(): boolean {
    return this.patched !== undefined;
  }

  tryPatch(request: RequestOf<'append' | 'overwrite'>): WriteReply | undefined {
    const { remote } = this.overlay;
    const { type, key, value } = request;
    if (type === 'append' && !this.isWorthPatching(value)) return undefined;
    const offset = type === 'append' ? this.valueBytes : request.offset;
    const valueBytes = Math.max(this.valueBytes, offset + value.length);
    if (valueBytes <= (remote === undefined ? CHUNK_BYTES : THRESHOLDS.remoteFullReadBytes)) return undefined;
    if (key.length > longestPatchedKey(STANDARD_LAYOUT)) return undefined;
    checkKey(key);
    this.onlyWrite = this.appendedTo = undefined;
    const patched = this.patched ?? {
      string: this.asPatchedString(),
      first: this.isReplaced ? this.ownWrites(false) : [],
    };
    patched.string.write(offset, value);
    if (patched.string.hasLargeGrowth) this.overlay.listener?.onLargeElements(0);
    if (this.content === undefined) this.overlay.listener?.onCreated(this.seen.key);
    this.patched = patched;
    this.content = valueBytes;
    this.isReplaced = true;
    return { type, valueBytes, version: this.seen.version };
  }

  /** Returns whether an append is small, and would otherwise have to read a large string. */
  private isWorthPatching({ length }: Uint8Array): boolean {
    const { content } = this;
    return typeof content === 'number' && content > this.fullReadBytes && length > 0 && length < this.fullReadBytes;
  }

  private asPatchedString(): PatchedString {
    const { content } = this;
    if (typeof content === 'number' && content > this.fullReadBytes) {
      return new PatchedString(content, (first, end) => this.readStored(first, end));
    }
    const base = content === undefined ? EMPTY_BYTES : this.value();
    return new PatchedString(base.length, (from, end) => base.subarray(from, end));
  }

  part(from: number, end: number): Uint8Array {
    return this.value().slice(from, end);
  }

  copyOfValue(): Uint8Array {
    return this.value();
  }

  /** Reports the size before the whole value is read, because no other request is served meanwhile. */
  checkSize(): void {
    if (this.valueBytes > LIMITS.maxTransactionBytes) this.overlay.listener?.onWholeRead(this.valueBytes);
  }

  /** Returns the key's state. A value written in the overlay has no version of its own yet. */
  find(): CurrentValue | undefined {
    return this.content === undefined ? undefined : { version: this.seen.version, expiresAtMs: this.expiresAtMs };
  }

  findString(_key: Uint8Array, as?: DocumentKind): CurrentValue | undefined {
    if (this.content !== undefined && this.type !== as) throw wrongTypeError(this.type);
    return this.find();
  }

  put(
    key: Uint8Array,
    content: Uint8Array | OverlayFields,
    expiresAtMs: number,
    _isCompressed?: boolean,
    as?: DocumentKind,
  ): number {
    checkKey(key);
    if (this.content === undefined) this.overlay.listener?.onCreated(this.seen.key);
    if (as === undefined || as !== this.as) this.storedText = undefined;
    this.content = content;
    this.as = as;
    this.patched = undefined;
    this.expiresAtMs = expiresAtMs;
    this.isReplaced = true;
    return this.seen.version;
  }

  delete(): boolean {
    if (this.content === undefined) return false;
    this.overlay.listener?.onDeleted(this.seen.key);
    this.content = undefined;
    this.as = undefined;
    this.patched = this.appendedTo = undefined;
    this.expiresAtMs = Infinity;
    this.isReplaced = true;
    return true;
  }

  setExpiry(_key: Uint8Array, expiresAtMs: number): boolean {
    this.expiresAtMs = expiresAtMs === 0 ? Infinity : expiresAtMs;
    return true;
  }

  putRun(): never {
    return this.dropRun();
  }

  dropRun(): never {
    throw new DcacheError('INTERNAL', 'an overlay receives values unsplit');
  }

  /**
   * @param script The script's number in the overlay.
   * @param write The request, unless it changes a collection.
   */
  beginWrite(script: number, write?: KeyRequest): void {
    if (!this.isWritten) this.overlay.usage.writtenKeys++;
    if (this.overlay.remote !== undefined) return void (this.isWritten = true);
    const isNext =
      script !== this.writtenBy && this.isReplaced && this.content instanceof Uint8Array && this.as === undefined;
    if (isNext) (this.earlier ??= []).push(...this.ownWrites(false));
    const isFirst = isNext || !this.isWritten;
    // The effect of other writes depends on when they run.
    this.onlyWrite =
      isFirst && write !== undefined && !('condition' in write || 'lifetime' in write) ? write : undefined;
    if (write?.type !== 'append' && write?.type !== 'expire') this.appendedTo = undefined;
    else if (isFirst && this.content !== undefined && this.type === undefined)
      this.appendedTo = { valueBytes: this.valueBytes, expiresAtMs: this.expiresAtMs };
    this.isWritten = true;
    this.writtenBy = script;
  }

  /** The sum is logged instead of the addition, which a store may refuse before cluster version 12. */
  admitHex(): boolean {
    this.onlyWrite = undefined;
    return true;
  }

  /** Updates the overlay's usage. */
  endWrite(): void {
    const {
      fields,
      patched,
      overlay: { usage },
    } = this;
    const bytes =
      this.seen.key.length +
      (fields?.changedBytes ?? patched?.string.changedBytes ?? (this.isReplaced ? this.valueBytes : 0));
    const count = fields?.changedCount ?? 0;
    usage.writes++;
    usage.writtenBytes += bytes - this.writtenBytes;
    usage.writtenFields += count - this.writtenFields;
    this.writtenBytes = bytes;
    this.writtenFields = count;
  }

  /** Returns the search for the splices of a stored document that has changed, or undefined for any other key. */
  compareDocument(): Paced<readonly KeyRequest[] | undefined> | undefined {
    const { storedText, content } = this;
    if (storedText === undefined || !this.isReplaced || !(content instanceof Uint8Array)) return undefined;
    return splicesBetween(this.seen.key, storedText, content);
  }

  /**
   * Returns the writes that bring the key to its current state, after stored collections have been edited and renamed.
   * @param isClean Whether the store has nothing under the key at that point.
   * @param changes The changes of its collection.
   * @param splices The result of `compareDocument`.
   */
  lastWrites(isClean: boolean, changes: readonly HashChange[], splices?: readonly KeyRequest[]): readonly KeyRequest[] {
    let own = this.ownWrites(isClean, changes, splices);
    // Setting the TTL that the key has changes nothing, but counts as a use.
    if (this.needsUse && own.at(-1)?.type !== 'expire')
      own = [...own, { type: 'expire', key: this.seen.key, lifetime: this.lifetime }];
    return this.earlier === undefined || this.fields !== undefined ? own : [...this.earlier, ...own];
  }

  /** Whether the key was used, but would look new to the store. A new collection deletes its predecessor. */
  private get needsUse(): boolean {
    const { content, fields, seen } = this;
    const { writtenBytes, writtenKeys } = this.overlay.usage;
    // The additional write is priced like the value, and must not take a transaction of many keys over its limits.
    if (
      (writtenKeys > 2 && 4 * writtenBytes > LIMITS.maxTransactionBytes) ||
      4 * writtenKeys > LIMITS.maxTransactionRequests
    )
      return false;
    if (content === undefined || fields?.stored !== undefined) return false;
    return this.isUsedSinceWrite || (seen.version > 0 && fields !== undefined);
  }

  private get lifetime(): Lifetime {
    return this.expiresAtMs === Infinity ? NO_EXPIRY : { type: 'until', atMs: this.expiresAtMs };
  }

  private ownWrites(
    isClean: boolean,
    changes: readonly HashChange[] = [],
    splices?: readonly KeyRequest[],
  ): readonly KeyRequest[] {
    const { content, fields, expiresAtMs, seen } = this;
    const { key } = seen;
    const deletion = { type: 'delete', key, condition: ALWAYS } as const;
    // The delete is logged even for a missing key, because a client that computes its value must notice every write
    // (kv-decisions.ts).
    if (content === undefined) {
      // WATCH must notice that the key has existed in between (I180 b).
      const wasWatched = seen.absence !== undefined && this.isReplaced;
      return wasWatched ? [replacement(key, EMPTY_BYTES, NO_EXPIRY, undefined), deletion] : [deletion];
    }
    const { lifetime } = this;
    const expiry = (before: number): KeyRequest[] =>
      before === expiresAtMs ? [] : [{ type: 'expire', key, lifetime }];
    if (this.patched !== undefined) {
      const { first, string } = this.patched;
      // Delayed writes must not find the string expired, and a TTL that they change first is suspended until then.
      const suspendsTtl = this.overlay.remote !== undefined && seen.expiresAtMs !== null && first.length === 0;
      const before: readonly KeyRequest[] = suspendsTtl ? [{ type: 'expire', key, lifetime: NO_EXPIRY }] : first;
      const after: KeyRequest[] =
        before.length > 0 ? [{ type: 'expire', key, lifetime }] : expiry(seen.expiresAtMs ?? Infinity);
      return [...before, ...string.extensions(key), ...string.writes(key), ...after];
    }
    if (fields === undefined) {
      if (!this.isReplaced) return expiry(seen.expiresAtMs ?? Infinity);
      // A new TTL comes first, so that the old one is suspended until delayed writes are applied.
      if (splices !== undefined) return [...expiry(seen.expiresAtMs ?? Infinity), ...splices];
      if (this.onlyWrite !== undefined) return [this.onlyWrite];
      const { appendedTo } = this;
      if (appendedTo === undefined || 2 * appendedTo.valueBytes < this.valueBytes)
        return [replacement(key, this.value(), lifetime, this.as)];
      const added = this.value().subarray(appendedTo.valueBytes);
      if (added.length === 0 && this.earlier !== undefined) return expiry(appendedTo.expiresAtMs);
      return [{ type: 'append', key, value: added }, ...expiry(appendedTo.expiresAtMs)];
    }
    if (fields.stored !== undefined) return expiry(fields.stored.expiresAtMs);
    const made = changes.map((change): KeyRequest => ({ type: 'change-hash', key, change }));
    return [...(isClean ? [] : [deletion]), ...made, ...expiry(Infinity)];
  }

  /** Reads a range of the stored string, in parts that another node can send. */
  private readStored(from: number, end: number): Uint8Array {
    const { key } = this.seen;
    if (end - from === this.storedBytes - key.length) return this.ask({ type: 'get', key }) ?? EMPTY_BYTES;
    const parts: Uint8Array[] = [];
    for (let first = from; first < end; first += LIMITS.largeValueBytes) {
      const last = Math.min(first + LIMITS.largeValueBytes, end) - 1;
      parts.push(this.ask({ type: 'get', key, range: { first, last } }) ?? EMPTY_BYTES);
    }
    return (parts.length === 1 && parts[0]) || concatBytes(parts);
  }

  private ask(request: GetRequest): Uint8Array | null {
    const { as } = this;
    const reply = this.read(as === undefined || request.hash !== undefined ? request : { as, ...request });
    if (reply.type === 'rejected') throw errorOf(reply);
    assert(reply.type === 'get', 'a get is answered by a get');
    // The ranges of a long string count only in part, so that BITCOUNT can go through all of it.
    const maxBytes =
      request.range === undefined ? this.storedBytes : Math.min(this.storedBytes, LIMITS.maxAssembledBytes);
    const bytes = Math.min(reply.value?.length ?? 0, maxBytes - this.readBytes);
    this.readBytes += bytes;
    this.overlay.usage.readBytes += bytes;
    return reply.value;
  }
}
