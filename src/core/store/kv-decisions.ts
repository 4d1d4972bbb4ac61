/**
 * This module executes requests on a segment store and produces their replies, in both modes. In raft mode, each
 * replica executes the request from the log. In ecc mode, the primary executes it on its newest state and logs the
 * result. Each command's rules are in its own file (commands/); this module provides the state that they read and
 * change.
 *
 * Time is the store's clock, which a writer advances first. Nothing here waits: the required segments must already be
 * local (records-needed.ts).
 */
import { assertNever } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { UndecodableValue, unlessUndecodable } from '../compression/undecodable-value.js';
import type { Collection } from '../../protocol/collection.js';
import { largeBytesFor, stepsFor } from './collections/bucket-sizes.js';
import type { CollectionDraft } from './collections/collection-draft.js';
import { bucketsFor, namesIn } from './collections/hash-answers.js';
import { editHash, renameHash } from './collections/hash-edits.js';
import type { DocumentKind } from '../../protocol/data-types.js';
import type { ExpiryPause } from './log/expiry-pause.js';
import type { ValueWrite } from './log/logged-writes.js';
import type { StoreKeys } from './operations/command.js';
import type { RequestOf, KeyRequest, KeyWrite, ReadRequest } from '../../protocol/requests.js';
import { decideWrite } from './operations/commands.js';
import { get, inspect } from './operations/get.js';
import { set } from './operations/set.js';
import { type CurrentValue, storedExpiry } from './operations/write-options.js';
import {
  type KeyReply,
  type ReadReply,
  rejected,
  type Rejection,
  type WriteReply,
  wrongTypeError,
} from '../../protocol/replies.js';
import { scanPage } from './scan/scan-page.js';
import { countExpiring } from './segments/expiring-keys.js';
import { applyPatch, patchOf } from './segments/patches.js';
import type { SegmentStore } from './segments/segment-store.js';
import type { FragmentRun } from './segments/values.js';

export interface DecisionDeps {
  /** Returns the current store, which may be replaced between two calls. */
  readonly segments: () => SegmentStore;
  /**
   * Returns the version for the next value of `key`, which is larger than all earlier ones. The version may end up
   * unused.
   */
  readonly nextVersion: (key: Uint8Array) => number;
  /** Called when a value has been written with that version. */
  readonly onWritten?: (version: number) => void;
  /** Called when a get has found the value that `segments().entry` describes. */
  readonly onHit?: () => void;
  /**
   * Whether a write that finds an expired value removes it, so that its reply waits for the removal (I2). In raft mode
   * the log time decides what has expired, and replicas agree without a removal.
   */
  readonly removesExpired?: boolean;
  /** See `StoreKeys`. */
  readonly logsRequests?: boolean;
}

export class KvDecisions implements StoreKeys {
  private readonly deps: DecisionDeps;

  constructor(deps: DecisionDeps) {
    this.deps = deps;
  }

  /**
   * Executes a write on the key's newest value. A write that cannot be applied returns a rejection and changes no
   * value.
   */
  write(request: KeyWrite): WriteReply {
    return this.attempt(() => {
      this.dropExpired(request.key);
      if (request.type !== 'transaction' && request.type !== 'delete') this.segments.values.use.onWrite(request.key);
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
   * Like `write`, for a request whose own value is empty and is supplied by `run`. The run is consumed whatever the
   * reply is. For an append, all its bytes must be local.
   */
  finish(run: FragmentRun, request: ValueWrite): WriteReply {
    const { segments } = this;
    try {
      this.dropExpired(request.key);
      segments.values.use.onWrite(request.key);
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
    const { keyCount, otherDbKeys } = this.segments.values;
    if (otherDbKeys.length === 0) return { type: 'count', keys: keyCount };
    return {
      type: 'count',
      keys: Math.max(
        0,
        otherDbKeys.reduce((left, count) => left - count, keyCount),
      ),
      otherDbKeys,
    };
  }

  /**
   * Executes a read. The caller owns everything in the reply.
   * @param nowMs The time from which the remaining TTL is computed. The store's clock decides which keys exist.
   */
  read(request: ReadRequest, nowMs: number): ReadReply {
    try {
      return this.decideRead(request, nowMs);
    } catch (error) {
      if (error instanceof UndecodableValue) return rejected('CHECKSUM_MISMATCH', error.message);
      throw error;
    }
  }

  private decideRead(request: ReadRequest, nowMs: number): ReadReply {
    switch (request.type) {
      case 'get':
        return get.decide(this, request, nowMs);
      case 'inspect':
        return inspect.decide(this, request, nowMs);
      case 'scan':
        return this.attempt(() => scanPage(this.segments, request, nowMs));
      case 'count': {
        if (request.onlyExpiring !== true) return this.count();
        const [keys = 0, ...otherDbKeys] = countExpiring(this.segments);
        return { type: 'count', keys, otherDbKeys };
      }
      default:
        return assertNever(request, 'read');
    }
  }

  /**
   * Removes the value of `key` if it has expired. Returns false if it has not, or there is none. This is a change like
   * any write: in ecc mode, a read that would miss because of expiry performs it first (I2).
   */
  removeIfExpired(key: Uint8Array): boolean {
    const { segments } = this;
    // A store without TTLs needs no lookup.
    if (segments.values.expiringBytes === 0 || segments.lookUp(key, segments.clockMs) !== 'expired') return false;
    segments.delete(key, segments.clockMs);
    return true;
  }

  /**
   * Returns whether a part of a hash that the request needs was lost with its segment, in ecc mode. The hash then does
   * not exist, and the request that discovers this deletes it before replying, as with an expired value.
   */
  refersToLostData(request: KeyRequest): boolean {
    if (request.type !== 'get' || request.hash === undefined) return false;
    if (this.find(request.key) === undefined || !this.segments.entry.isHash) return false;
    const hash = unlessUndecodable(() => this.segments.hashes.found(request.key));
    if (hash === undefined) return false;
    for (const bucket of bucketsFor(hash, request.hash)) if (hash.hasLost(bucket, namesIn(request.hash))) return true;
    return false;
  }

  dropExpiredKeysOf(request: KeyRequest): void {
    if (this.deps.removesExpired !== true || this.removeIfExpired(request.key)) return;
    if (this.refersToLostData(request)) this.segments.delete(request.key, this.timeMs);
  }

  dropExpired(key: Uint8Array): void {
    if (this.deps.removesExpired === true) this.removeIfExpired(key);
  }

  get segments(): SegmentStore {
    return this.deps.segments();
  }

  admitHex(): boolean {
    return this.segments.limiter.admitHex();
  }

  get logsRequests(): boolean {
    return this.deps.logsRequests === true;
  }

  get timeMs(): number {
    return this.segments.clockMs;
  }

  get clockOffsetMs(): number {
    return this.segments.clockOffsetMs;
  }

  get expiryPause(): ExpiryPause | undefined {
    return this.segments.expiryPause;
  }

  part(request: KeyRequest): KeyReply {
    if (request.type === 'get' || request.type === 'inspect') {
      const { pin: _pin, ...read } = { pin: undefined, ...request };
      return this.read(read, Math.max(this.timeMs, this.expiryPause?.nowMs ?? 0)) as KeyReply;
    }
    return this.write(request) as KeyReply;
  }

  onHit(): void {
    this.deps.onHit?.();
  }

  /** Returns the key's current state, which `segments.entry` then describes. */
  find(key: Uint8Array): CurrentValue | undefined {
    const { segments } = this;
    if (segments.lookUp(key, segments.clockMs) !== 'hit') return undefined;
    const { version, expiresAtMs } = segments.entry;
    return { version, expiresAtMs: expiresAtMs === 0 ? Infinity : expiresAtMs };
  }

  findString(key: Uint8Array, as?: DocumentKind): CurrentValue | undefined {
    const present = this.find(key);
    if (present === undefined) return undefined;
    const { entry } = this.segments;
    const held = entry.collection ?? entry.document;
    if (held !== as) throw wrongTypeError(held);
    return present;
  }

  /** Stores a value and returns its version. */
  put(key: Uint8Array, value: Uint8Array, expiresAtMs: number, isCompressed = false, as?: DocumentKind): number {
    const version = this.deps.nextVersion(key);
    this.segments.set(key, value, version, this.timeMs, storedExpiry(expiresAtMs), undefined, isCompressed, as);
    this.deps.onWritten?.(version);
    return version;
  }

  tryPatch(request: RequestOf<'append' | 'overwrite'>): WriteReply | undefined {
    const patch = patchOf(this.segments, request);
    if (patch === undefined) return undefined;
    const version = this.deps.nextVersion(patch.key);
    const valueBytes = applyPatch(this.segments, patch, version);
    this.deps.onWritten?.(version);
    return { type: request.type, valueBytes, version };
  }

  editHash<Result>(
    key: Uint8Array,
    changedBytes: readonly number[],
    edit: (draft: CollectionDraft) => Result,
    of?: Collection,
  ): { readonly result: Result; readonly version: number } {
    const { segments } = this;
    const version = this.deps.nextVersion(key);
    segments.values.use.onWrite(key);
    const steps = stepsFor(changedBytes, largeBytesFor(segments.partition.table.layout, key));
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

  putRun(run: FragmentRun, expiresAtMs: number, as?: DocumentKind): number {
    const version = this.deps.nextVersion(run.key);
    this.segments.setRun(run, version, this.timeMs, storedExpiry(expiresAtMs), as);
    this.deps.onWritten?.(version);
    return version;
  }
}

export function isRejection(code: string): code is Rejection['code'] {
  return (
    code === 'STORE_FULL' ||
    code === 'KEY_TOO_LARGE' ||
    code === 'VALUE_TOO_LARGE' ||
    code === 'WRONG_TYPE' ||
    code === 'CHECKSUM_MISMATCH'
  );
}
