/**
 * This module presents keys as a script or transaction sees them. Requests execute on the overlay by the store's rules
 * (commands/) without changing the store. At the end, their combined effect is returned as requests that have the same
 * effect on keys that are still as they were seen. Each field is written once.
 */
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LargeMap } from '../../base/large-map.js';
import { applyChange, namesOf } from '../commands/change-hash.js';
import type { RequestOf, ValueWriteCommand } from '../commands/command.js';
import { partOf } from '../commands/get.js';
import { VALUE_WRITES } from '../commands/key-commands.js';
import { timeLeftMs } from '../commands/write-options.js';
import { OverlayFields } from './overlay-fields.js';
import { OverlayKey, type ReadKey } from './overlay-key.js';
import { encodeAny } from '../hashes/hash-answers.js';
import {
  type GetRequest,
  type HashChange,
  isStorableKey,
  type KeyReply,
  type KeyRequest,
  rejected,
  type SeenKey,
  wrongType,
} from '../requests.js';

export type { ReadKey };

type ValueWrite = keyof typeof VALUE_WRITES;

const READ_NOTHING: ReadKey = () => ({ type: 'get', value: null, version: 0 });

export class TransactionOverlay {
  private keys = new Map<string, OverlayKey>();
  /** The most recently requested key. A command requests its key several times with the same bytes. */
  private last: { readonly key: Uint8Array; readonly drafted: OverlayKey } | undefined;
  /** The renames of stored collections, in order. */
  private renames: KeyRequest[] = [];
  private read = READ_NOTHING;
  private nowMs = 0;
  private script = 0;
  /** The keys that a long script deleted without finding them. Nothing else is kept about them. */
  private absent: LargeMap<true> | undefined;
  /** The number of keys that existed when they were accessed. */
  foundKeys = 0;
  private knowsCollections = false;

  /**
   * Resets the overlay.
   * @param nowMs The time for all subsequent requests.
   * @param knowsCollections The value in the store's `MemoryRules`.
   */
  begin(read: ReadKey, nowMs: number, knowsCollections = false): void {
    this.keys = new Map();
    this.last = undefined;
    this.renames = [];
    this.foundKeys = 0;
    this.read = read;
    this.nowMs = nowMs;
    this.knowsCollections = knowsCollections;
  }

  /** Marks the start of another client request. */
  nextScript(): void {
    this.script++;
  }

  /**
   * Executes a request. The bytes of request and reply are shared with the overlay and must not be modified.
   * @throws DcacheError if a whole value is too large, or a key that cannot be stored would get a value.
   */
  execute(request: KeyRequest): KeyReply {
    if (request.type === 'delete' && request.returnOld !== true && this.staysAbsent(request.key))
      return { type: 'delete', deleted: false };
    const key = this.keyOf(request.key);
    switch (request.type) {
      case 'inspect':
        return this.inspect(key);
      case 'get':
        return this.get(key, request);
      case 'change-hash':
        return this.change(key, request.change);
      default:
        return this.write(key, request);
    }
  }

  /** The keys that have been accessed, in their original state. */
  get seen(): readonly SeenKey[] {
    return [...this.keys.values()].map(({ seen }) => seen);
  }

  /** Yields the keys that have been accessed, in their current state. */
  *knownKeys(): Generator<{ readonly key: Uint8Array; readonly exists: boolean }, void> {
    for (const { seen, content } of this.keys.values()) yield { key: seen.key, exists: content !== undefined };
  }

  /** Returns whether the key is still as a client saw it, taking the overlay's changes into account. */
  isUnchanged({ key, version, expiresAtMs }: SeenKey): boolean {
    const { seen, hasChanged } = this.keyOf(key);
    return !hasChanged && seen.version === version && seen.expiresAtMs === expiresAtMs;
  }

  /**
   * Returns all changes as requests. Stored collections are changed under their original keys, where the needs and cost
   * of the change can be determined in advance.
   */
  changes(): readonly KeyRequest[] {
    const turns = this.changesTimeSliced(Infinity);
    for (;;) {
      const { value } = turns.next();
      if (value !== undefined) return value;
    }
  }

  /** Like `changes`, but yields after every `keysATurn` keys. */
  *changesTimeSliced(keysATurn: number): Generator<undefined, readonly KeyRequest[]> {
    const edits: KeyRequest[] = [];
    const last: KeyRequest[] = [];
    const deletes: KeyRequest[] = [];
    let count = 0;
    for (const key of this.keys.values()) {
      if (++count % keysATurn === 0) yield;
      if (!key.isWritten) continue;
      const { fields, seen } = key;
      if (fields?.stored !== undefined) {
        for (const change of fields.changes()) edits.push({ type: 'change-hash', key: fields.stored.key, change });
      }
      (key.content === undefined ? deletes : last).push(
        ...key.lastWrites(seen.version === 0 && this.renames.length === 0),
      );
    }
    return edits.concat(this.renames, last, deletes);
  }

  /** Reduces the state kept for a long script, whose keys are watched by the caller (`hasSeen`). */
  keepLittle(): void {
    this.absent = new LargeMap();
  }

  hasSeen(key: Uint8Array): boolean {
    const name = toLatin1(key);
    return this.keys.has(name) || this.absent?.has(name) === true;
  }

  /**
   * Like `seen`, but omits the keys whose removal at the last moment would make no difference, because they were
   * missing or are deleted.
   */
  get dependedOn(): readonly SeenKey[] {
    const seen: SeenKey[] = [];
    for (const key of this.keys.values()) {
      if (key.content !== undefined || key.isOver || key.seen.expiresAtMs !== null || seen.length === 0)
        seen.push(key.seen);
    }
    return seen;
  }

  private staysAbsent(key: Uint8Array): boolean {
    if (this.absent === undefined || this.keys.size === 0 || !isStorableKey(key)) return false;
    const name = toLatin1(key);
    const found = this.keys.has(name) ? undefined : this.read({ type: 'inspect', key });
    if (found?.type !== 'inspect' || found.found) return false;
    this.absent.set(name, true);
    return true;
  }

  private keyOf(key: Uint8Array): OverlayKey {
    if (this.last?.key === key) return this.last.drafted;
    const name = toLatin1(key);
    let drafted = this.keys.get(name);
    if (drafted === undefined) {
      // It is always missing, so nothing depends on it and nothing is written to it.
      if (!isStorableKey(key)) return new OverlayKey(key, READ_NOTHING, this.nowMs);
      drafted = new OverlayKey(key, this.read, this.nowMs);
      this.keys.set(name, drafted);
      if (drafted.content !== undefined) this.foundKeys++;
    }
    this.last = { key, drafted };
    return drafted;
  }

  private inspect({ content, fields, valueBytes, expiresAtMs: end, seen: { version } }: OverlayKey): KeyReply {
    const ttlMs = timeLeftMs(end, this.nowMs);
    const [type, found, expiresAtMs] = ['inspect' as const, content !== undefined, ttlMs === null ? null : end];
    if (fields === undefined) return { type, found, version, valueBytes, ttlMs, expiresAtMs };
    const { fieldCount, of } = fields;
    if (of === 'hash') return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount };
    return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount, of };
  }

  private get(key: OverlayKey, { hash, range }: GetRequest): KeyReply {
    const {
      content,
      fields,
      seen: { version },
    } = key;
    if (content === undefined) return { type: 'get', value: null, version: 0 };
    if (hash?.type !== 'any' && fields?.of !== (hash && (hash.of ?? 'hash'))) return wrongType(fields?.of);
    if (fields !== undefined && hash !== undefined) {
      if (hash.type === 'fields' && hash.names.length === 0)
        return { type: 'get', value: EMPTY_BYTES, version, openCollections: fields };
      if (hash.type === 'all' || hash.type === 'any') key.checkSize();
      return { type: 'get', value: fields.answer(hash), version };
    }
    const value = key.value();
    if (hash !== undefined) return { type: 'get', value: encodeAny(undefined, value), version };
    return {
      type: 'get',
      value: range === undefined ? value : value.subarray(...partOf(value.length, range)),
      version,
    };
  }

  private write(key: OverlayKey, request: RequestOf<ValueWrite>): KeyReply {
    const command: ValueWriteCommand<ValueWrite> = VALUE_WRITES[request.type];
    key.beginWrite(this.script, 'condition' in request || 'lifetime' in request ? undefined : request);
    try {
      return command.decide(key, request) as KeyReply; // a request is answered in kind
    } catch (error) {
      if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return rejected(error.code, error.message);
      throw error;
    }
  }

  private change(key: OverlayKey, change: HashChange): KeyReply {
    key.beginWrite(this.script);
    if (change.type === 'rename') return this.rename(this.keyOf(change.from), key);
    const of = change.of ?? 'hash';
    if (key.content !== undefined && key.fields?.of !== of) return wrongType(key.fields?.of);
    const fields = key.fields ?? new OverlayFields(of);
    if (fields.stored !== undefined) fields.readAhead(namesOf(change));
    const result = applyChange(fields, change);
    if (fields.fieldCount === 0) key.delete();
    else if (key.content === undefined) key.put(key.seen.key, fields, Infinity);
    return 'type' in result
      ? result
      : { type: 'change-hash', count: result.count, value: result.value, version: key.seen.version };
  }

  private rename(from: OverlayKey, to: OverlayKey): KeyReply {
    const { key } = to.seen;
    let { fields } = from;
    if (fields === undefined) return wrongType(undefined);
    const { of, stored } = fields;
    if (stored !== undefined && this.knowsCollections) {
      this.renames.push({ type: 'change-hash', key, change: { type: 'rename', from: from.seen.key, of } });
    } else if (stored !== undefined) {
      from.checkSize();
      fields = fields.copy();
    }
    const { expiresAtMs } = from;
    from.beginWrite(this.script);
    from.delete();
    return { type: 'change-hash', count: 0, value: null, version: to.put(key, fields, expiresAtMs) };
  }
}
