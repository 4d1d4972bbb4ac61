/**
 * Some keys as a script or a transaction sees them: requests are tried out by the rules of the store (commands/), and change nothing there. What has come
 * of them all is told at the end, as requests that do the same to keys which are still as they were seen. Each field is written once.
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
  /** That was asked for last: a command asks for its key several times, with the same bytes. */
  private last: { readonly key: Uint8Array; readonly drafted: OverlayKey } | undefined;
  /** Of stored collections, in their order. */
  private renames: KeyRequest[] = [];
  private read = READ_NOTHING;
  private nowMs = 0;
  private script = 0;
  /** Of a long script: keys that it has deleted without finding them, of which nothing more is kept. */
  private absent: LargeMap<true> | undefined;
  /** Keys that were there when they were looked at. */
  foundKeys = 0;
  private knowsCollections = false;

  /** Begins anew. @param nowMs the time for all that follows. @param knowsCollections as the store's `MemoryRules` say */
  begin(read: ReadKey, nowMs: number, knowsCollections = false): void {
    this.keys = new Map();
    this.last = undefined;
    this.renames = [];
    this.foundKeys = 0;
    this.read = read;
    this.nowMs = nowMs;
    this.knowsCollections = knowsCollections;
  }

  /** What follows is of another request than what came before. */
  nextScript(): void {
    this.script++;
  }

  /** Bytes of request and reply are shared with the draft: nobody writes to them. @throws DcacheError for a whole value that is too large, or a key that cannot be stored and would get one */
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

  /** Keys that have been looked at, as they were before anything was done. */
  get seen(): readonly SeenKey[] {
    return [...this.keys.values()].map(({ seen }) => seen);
  }

  /** The same, as they are now. */
  *knownKeys(): Generator<{ readonly key: Uint8Array; readonly exists: boolean }, void> {
    for (const { seen, content } of this.keys.values()) yield { key: seen.key, exists: content !== undefined };
  }

  /** Whether the key is still as somebody has seen it, by what has been done here as well. */
  isUnchanged({ key, version, expiresAtMs }: SeenKey): boolean {
    const { seen, hasChanged } = this.keyOf(key);
    return !hasChanged && seen.version === version && seen.expiresAtMs === expiresAtMs;
  }

  /** All that has been done. Stored collections change under the keys that they had, where it can be told beforehand what that needs and costs. */
  changes(): readonly KeyRequest[] {
    const turns = this.changesTimeSliced(Infinity);
    for (;;) {
      const { value } = turns.next();
      if (value !== undefined) return value;
    }
  }

  /** The same, with a pause after so many keys each time. */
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

  /** For a long script, whose keys somebody watches (`hasSeen`). */
  keepLittle(): void {
    this.absent = new LargeMap();
  }

  hasSeen(key: Uint8Array): boolean {
    const name = toLatin1(key);
    return this.keys.has(name) || this.absent?.has(name) === true;
  }

  /** As `seen`, but for those of which it makes no difference whether they end in the last moment: they were missing, or are deleted. */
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
