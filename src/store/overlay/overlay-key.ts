/** One key of a draft: what it was, and what it is now. Commands about strings are decided on it as they are on a store (commands/). */
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ValueKeys } from '../commands/command.js';
import type { Present } from '../commands/write-options.js';
import { nameOf } from '../databases.js';
import {
  ALWAYS,
  checkKey,
  FOREVER,
  type GetRequest,
  type KeyRequest,
  type Lifetime,
  type ReadReply,
  type SeenKey,
  wrongTypeError,
} from '../requests.js';
import { OverlayFields } from './overlay-fields.js';

/** What the keys have now. */
export type ReadKey = (request: Extract<KeyRequest, { readonly type: 'get' | 'inspect' }>) => ReadReply;

export class OverlayKey implements ValueKeys {
  readonly seen: SeenKey;
  readonly timeMs: number;
  /** A draft has only wall-clock times: it reads and writes the store as a client does. */
  readonly clockOffsetMs = 0;
  /** A number: the length of the stored string, which nobody has read yet. Undefined: the key does not exist. */
  content: Uint8Array | number | OverlayFields | undefined;
  /** Infinity: never. */
  expiresAtMs = Infinity;
  /** A write was asked for, whether it has changed something or not. */
  isWritten = false;
  /** What was stored under the key is not there any more. */
  isReplaced = false;
  /** The store has it, though its time is over. */
  readonly isOver: boolean;
  /** The one write that the last script has asked for, where that says in few bytes what has become of a string. */
  private onlyWrite: KeyRequest | undefined;
  /** Number of that script. */
  private writtenBy = 0;
  /** What the scripts before it have made of a string: each value takes a version, as clients of the library count them. */
  private earlier: KeyRequest[] | undefined;
  private readonly read: ReadKey;

  constructor(key: Uint8Array, read: ReadKey, timeMs: number) {
    this.read = read;
    this.timeMs = timeMs;
    const found = read({ type: 'inspect', key });
    // What is over by now is removed before a transaction looks at it.
    this.isOver = found.type === 'inspect' && found.found && (found.expiresAtMs ?? Infinity) <= timeMs;
    if (found.type !== 'inspect' || !found.found || this.isOver) {
      this.seen = { key, version: 0, expiresAtMs: null };
      return;
    }
    const { version, valueBytes, fieldCount, of = 'hash' } = found;
    const expiresAtMs = found.expiresAtMs ?? Infinity;
    this.seen = { key, version, expiresAtMs: found.expiresAtMs };
    this.expiresAtMs = expiresAtMs;
    this.content =
      fieldCount === undefined
        ? valueBytes
        : new OverlayFields(of, {
            key,
            fieldCount,
            valueBytes,
            expiresAtMs,
            answer: (hash) => this.ask({ type: 'get', key, hash }),
          });
  }

  /** Undefined: it has no collection. */
  get fields(): OverlayFields | undefined {
    return this.content instanceof OverlayFields ? this.content : undefined;
  }

  get hasChanged(): boolean {
    return (
      this.isReplaced || this.expiresAtMs !== (this.seen.expiresAtMs ?? Infinity) || (this.fields?.changeCount ?? 0) > 0
    );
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

  /** Of a string. Nobody writes to its bytes. */
  value(): Uint8Array {
    if (typeof this.content === 'number') {
      this.checkSize();
      this.content = this.ask({ type: 'get', key: this.seen.key }) ?? EMPTY_BYTES;
    }
    assert(this.content instanceof Uint8Array, 'a string has been found');
    return this.content;
  }

  part(from: number, end: number): Uint8Array {
    return this.value().slice(from, end);
  }

  copyOfValue(): Uint8Array {
    return this.value();
  }

  /** Before all of it is read: nobody else is served meanwhile. @throws DcacheError VALUE_TOO_LARGE */
  checkSize(): void {
    const most = LIMITS.maxTransactionBytes;
    if (this.valueBytes <= most) return;
    const told = `the value of ${Buffer.from(nameOf(this.seen.key)).toString().slice(0, 200)} has ${this.valueBytes} bytes`;
    throw new DcacheError('VALUE_TOO_LARGE', `${told}, and scripts are limited to values of ${most}`);
  }

  /** What is written here has no version yet. */
  find(): Present | undefined {
    return this.content === undefined ? undefined : { version: this.seen.version, expiresAtMs: this.expiresAtMs };
  }

  findString(): Present | undefined {
    if (this.fields !== undefined) throw wrongTypeError(this.fields.of);
    return this.find();
  }

  put(key: Uint8Array, content: Uint8Array | OverlayFields, expiresAtMs: number): number {
    checkKey(key);
    this.content = content;
    this.expiresAtMs = expiresAtMs;
    this.isReplaced = true;
    return this.seen.version;
  }

  delete(): boolean {
    if (this.content === undefined) return false;
    this.content = undefined;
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
    throw new DcacheError('INTERNAL', 'values come to a draft whole');
  }

  /** @param script its number in the draft. @param short the write, if it does the same at any time */
  beginWrite(script: number, short?: KeyRequest): void {
    const isNext = script !== this.writtenBy && this.isReplaced && this.content instanceof Uint8Array;
    if (isNext) (this.earlier ??= []).push(...this.ownWrites(false));
    this.onlyWrite = isNext || !this.isWritten ? short : undefined;
    this.isWritten = true;
    this.writtenBy = script;
  }

  /** What makes the key what it is now, once stored collections have their fields and their names. @param isClean the store has nothing under it then */
  lastWrites(isClean: boolean): readonly KeyRequest[] {
    const own = this.ownWrites(isClean);
    return this.earlier === undefined || this.fields !== undefined ? own : [...this.earlier, ...own];
  }

  private ownWrites(isClean: boolean): readonly KeyRequest[] {
    const { content, fields, expiresAtMs, seen } = this;
    const { key } = seen;
    const deletion = { type: 'delete', key, condition: ALWAYS } as const;
    // Also where nothing was there: whoever computes a value for a missing key has to notice every write to it (kv-decisions.ts).
    if (content === undefined) return [deletion];
    const lifetime: Lifetime = expiresAtMs === Infinity ? FOREVER : { type: 'until', atMs: expiresAtMs };
    const expiry = (before: number): KeyRequest[] =>
      before === expiresAtMs ? [] : [{ type: 'expire', key, lifetime }];
    if (fields === undefined) {
      if (!this.isReplaced) return expiry(seen.expiresAtMs ?? Infinity);
      return [
        this.onlyWrite ?? { type: 'set', key, value: this.value(), lifetime, condition: ALWAYS, returnOld: false },
      ];
    }
    if (fields.stored !== undefined) return expiry(fields.stored.expiresAtMs);
    const made = fields.changes().map((change): KeyRequest => ({ type: 'change-hash', key, change }));
    return [...(isClean ? [] : [deletion]), ...made, ...expiry(Infinity)];
  }

  private ask(request: GetRequest): Uint8Array | null {
    const reply = this.read(request);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    assert(reply.type === 'get', 'a get is answered by a get');
    return reply.value;
  }
}
