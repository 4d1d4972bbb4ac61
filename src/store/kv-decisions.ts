/**
 * What a request does to a store of segments and how it is answered, in both modes: in raft mode each replica decides it as it stands in
 * the log, in ecc mode the primary decides it on its newest state and logs what came of it. The rules are in the file of each command
 * (commands/); here is what they find and change.
 *
 * Time is the store's clock: whoever writes moves it on first. Nothing here waits: what has to be at hand, is (segments-needed.ts).
 */
import { assertNever } from '../base/assert.js';
import { DcacheError } from '../base/errors.js';
import type { Keyspace } from './commands/command.js';
import { decideWrite } from './commands/commands.js';
import { get, inspect } from './commands/get.js';
import { type Present, storedExpiry } from './commands/write-options.js';
import { set } from './commands/set.js';
import type { Collection } from './collection.js';
import { bucketsFor } from './hashes/hash-answers.js';
import { type HashDraft, stepsFor } from './hashes/hash-draft.js';
import { editHash, renameHash } from './hashes/hash-edits.js';
import { bucketBytesFor } from './hashes/hash-store.js';
import type { ValueWrite } from './log/logged-writes.js';
import {
  type KeyReply,
  type KeyRequest,
  type KeyWrite,
  type ReadReply,
  type ReadRequest,
  rejected,
  type Rejection,
  type WriteReply,
  type WriteRequest,
  wrongTypeError,
} from './requests.js';
import { scanPage } from './scan/scan-page.js';
import type { SegmentStore } from './segments/segment-store.js';
import type { FragmentRun } from './segments/values.js';

export interface DecisionDeps {
  /** The store now: it may be replaced between two calls. */
  readonly segments: () => SegmentStore;
  /** The version that the next value of `key` takes, larger than all before. May be asked for in vain. */
  readonly nextVersion: (key: Uint8Array) => number;
  /** A value has taken that version. */
  readonly onWritten?: (version: number) => void;
  /** A get has found the value that `segments().entry` describes. */
  readonly onHit?: () => void;
  /**
   * A write that finds a value whose time is over removes it, so that its answer waits for the removal (I2). In raft mode the log's
   * time decides what is over, and replicas need no removal to agree.
   */
  readonly removesExpired?: boolean;
}

export class KvDecisions implements Keyspace {
  private readonly deps: DecisionDeps;

  constructor(deps: DecisionDeps) {
    this.deps = deps;
  }

  /** Decides on the newest value of the key and carries it out. What cannot be is answered as a rejection, and changes no value. */
  write(request: KeyWrite): WriteReply {
    return this.attempt(() => {
      this.dropExpired(request.key);
      return decideWrite(this, request);
    });
  }

  attempt<Result>(work: () => Result): Result | Rejection {
    try {
      return work();
    } catch (error) {
      if (error instanceof DcacheError && isRejection(error.code)) return rejected(error.code, error.message);
      throw error;
    }
  }

  /**
   * As `write`, of a request whose value is that of `run` instead of its own, which is empty. The run is over then, whatever the answer;
   * for an append all its bytes have to be here.
   */
  finish(run: FragmentRun, request: ValueWrite): WriteReply {
    const { segments } = this;
    try {
      this.dropExpired(request.key);
      if (request.type !== 'set') {
        const value = segments.values.joinRun(run);
        segments.dropRun(run);
        return decideWrite(this, { ...request, value });
      }
      const reply = set.decide(this, request, run);
      if (reply.type === 'set' && !reply.applied) segments.dropRun(run);
      return reply;
    } catch (error) {
      if (!(error instanceof DcacheError && isRejection(error.code))) throw error;
      segments.dropRun(run);
      return rejected(error.code, error.message);
    }
  }

  private count(): ReadReply {
    const { keyCount, marked } = this.segments.values;
    if (marked.length === 0) return { type: 'count', keys: keyCount };
    return {
      type: 'count',
      keys: Math.max(
        0,
        marked.reduce((left, count) => left - count, keyCount),
      ),
      marked,
    };
  }

  /** @param nowMs tells the time left; what exists is decided by the store's clock. Everything in the reply is the caller's. */
  read(request: ReadRequest, nowMs: number): ReadReply {
    switch (request.type) {
      case 'get':
        return get.decide(this, request);
      case 'inspect':
        return inspect.decide(this, request, nowMs);
      case 'scan':
        return scanPage(this.segments, request, nowMs);
      case 'count':
        return this.count();
      default:
        return assertNever(request, 'read');
    }
  }

  /**
   * Removes the value of `key` if its time is over. False if it is not, or there is none. A change as any write: in ecc mode a read
   * that would answer a miss because of the time makes it first (I2).
   */
  removeIfOver(key: Uint8Array): boolean {
    const { segments } = this;
    // Of a store in which nothing expires that is known without looking.
    if (segments.values.expiringBytes === 0 || segments.lookUp(key, segments.clockMs) !== 'expired') return false;
    segments.delete(key, segments.clockMs);
    return true;
  }

  /**
   * Whether a part of a hash that the request is about was lost with its segment, in ecc mode. Then the hash does not exist, and whoever comes upon that ends it
   * before it is answered, as with a value whose time is over.
   */
  isAboutLost(request: KeyRequest): boolean {
    if (request.type !== 'get' || request.hash === undefined) return false;
    if (this.find(request.key) === undefined || !this.segments.entry.isHash) return false;
    const hash = this.segments.hashes.found(request.key);
    for (const bucket of bucketsFor(hash, request.hash)) if (hash.hasLost(bucket)) return true;
    return false;
  }

  dropOver(request: KeyRequest): void {
    if (this.deps.removesExpired !== true || this.removeIfOver(request.key)) return;
    if (this.isAboutLost(request)) this.segments.delete(request.key, this.timeMs);
  }

  dropExpired(key: Uint8Array): void {
    if (this.deps.removesExpired === true) this.removeIfOver(key);
  }

  get segments(): SegmentStore {
    return this.deps.segments();
  }

  get timeMs(): number {
    return this.segments.clockMs;
  }

  get clockOffsetMs(): number {
    return this.segments.clockOffsetMs;
  }

  part(request: KeyRequest): KeyReply {
    if (request.type === 'get' || request.type === 'inspect') {
      const { pin: _whole, ...read } = { pin: undefined, ...request };
      return this.read(read, this.timeMs) as KeyReply;
    }
    return this.write(request) as KeyReply;
  }

  onHit(): void {
    this.deps.onHit?.();
  }

  /** What the key has now; `segments.entry` then describes it. */
  find(key: Uint8Array): Present | undefined {
    const { segments } = this;
    if (segments.lookUp(key, segments.clockMs) !== 'hit') return undefined;
    const { version, expiresAtMs } = segments.entry;
    return { version, expiresAtMs: expiresAtMs === 0 ? Infinity : expiresAtMs };
  }

  findString(key: Uint8Array): Present | undefined {
    const present = this.find(key);
    if (present !== undefined && this.segments.entry.isHash) throw wrongTypeError(this.segments.entry.collection);
    return present;
  }

  /** Returns the version of the new value. */
  put(key: Uint8Array, value: Uint8Array, expiresAtMs: number, isPacked = false): number {
    const version = this.deps.nextVersion(key);
    this.segments.set(key, value, version, this.timeMs, storedExpiry(expiresAtMs), undefined, isPacked);
    this.deps.onWritten?.(version);
    return version;
  }

  editHash<Result>(
    key: Uint8Array,
    changedBytes: readonly number[],
    edit: (draft: HashDraft) => Result,
    of?: Collection,
  ): { readonly result: Result; readonly version: number } {
    const { segments } = this;
    const version = this.deps.nextVersion(key);
    const steps = stepsFor(changedBytes, bucketBytesFor(segments.partition.table.layout, key));
    const { result, isChanged } = editHash(segments, key, version, this.timeMs, steps, edit, of);
    const now = this.find(key);
    if (isChanged && now !== undefined) this.deps.onWritten?.(version);
    return { result, version: now?.version ?? 0 };
  }

  renameHash(from: Uint8Array, to: Uint8Array): number {
    const version = this.deps.nextVersion(to);
    if (!renameHash(this.segments, from, to, version)) return 0;
    this.deps.onWritten?.(version);
    return version;
  }

  putRun(run: FragmentRun, expiresAtMs: number): number {
    const version = this.deps.nextVersion(run.key);
    this.segments.setRun(run, version, this.timeMs, storedExpiry(expiresAtMs));
    this.deps.onWritten?.(version);
    return version;
  }
}

export function isRejection(code: string): code is Rejection['code'] {
  return code === 'STORE_FULL' || code === 'KEY_TOO_LARGE' || code === 'VALUE_TOO_LARGE' || code === 'WRONG_TYPE';
}

/** The oldest are forgotten first. About 4 MB. */
const MOST = 65_536;

/** No value ever has it. */
const NO_VERSION = { type: 'version', version: Number.MAX_SAFE_INTEGER } as const;

/**
 * Keys that somebody has not found and computes a value for, so that what others write to them meanwhile is not followed by what is older
 * (memcached calls it a lease). Whoever decides on a key's writes, the primary of its partition or the leader in raft mode, notes a miss
 * when he is asked to, and forgets it with the next write to the key, whatever that does. A value that is stored on condition of its miss is
 * stored only while that is known: in doubt it is not.
 *
 * So nothing of it needs to be replicated. A later primary knows no misses, and takes none of an earlier one for his own: each carries the
 * epoch or term in which it was noted.
 */
export class NotedMisses {
  readonly era: number;
  /** By the key's hash: keys that share one are noted and forgotten together. */
  private readonly numbers = new Map<number, number>();
  private lastNumber = 0;

  /** @param era differs for each primaryship or leadership */
  constructor(era: number) {
    this.era = era;
  }

  /** `reply` to `request`, with the miss in it if one was to be noted. */
  answer(request: ReadRequest, reply: ReadReply): ReadReply {
    const isMiss = request.type === 'get' && request.notesMiss === true && reply.type === 'get' && reply.value === null;
    return isMiss ? { ...reply, miss: this.note(request.key) } : reply;
  }

  private note(key: Uint8Array): string {
    const hash = hashOf(key);
    let number = this.numbers.get(hash);
    if (number === undefined) {
      number = ++this.lastNumber;
      this.numbers.set(hash, number);
      if (this.numbers.size > MOST) this.forgetOldest();
    }
    return this.nameOf(number);
  }

  /** To be called with each write in the order in which they are decided. @returns what to decide in its place: it depends on no miss */
  settle<Write extends WriteRequest | KeyRequest>(write: Write): Write {
    if (write.type === 'set' && write.condition.type === 'absent' && write.condition.miss !== undefined) {
      const number = this.numbers.get(hashOf(write.key));
      const isKnown = number !== undefined && this.nameOf(number) === write.condition.miss;
      this.forget(write.key);
      return { ...write, condition: isKnown ? { type: 'absent' } : NO_VERSION };
    }
    // A long script leaves out what it has deleted without finding it.
    if (write.type === 'transaction' && write.atIndex !== undefined) this.numbers.clear();
    if (write.type === 'transaction') return { ...write, requests: write.requests.map((part) => this.settle(part)) };
    if (this.numbers.size === 0) return write;
    if (write.type === 'flush') this.numbers.clear();
    else if (write.type !== 'get' && write.type !== 'inspect') this.forget(write.key);
    return write;
  }

  /** The key is written to. */
  forget(key: Uint8Array): void {
    if (this.numbers.size > 0) this.numbers.delete(hashOf(key));
  }

  private forgetOldest(): void {
    for (const hash of this.numbers.keys()) {
      this.numbers.delete(hash);
      return;
    }
  }

  private nameOf(number: number): string {
    return `${this.era}.${number}`;
  }
}

/** FNV-1a. */
function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash;
}
