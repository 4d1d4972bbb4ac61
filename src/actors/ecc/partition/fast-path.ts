/**
 * The fast path for reads of collections and for lone commands on them. Like that of GET (partition-service.ts), it
 * applies only if nothing has to be waited for: no degraded read, removal of an expired key or, for a read, commit or
 * invalidation.
 */
import { encodeValues } from '../../../core/store/collections/hash-answers.js';
import { StoredHash } from '../../../core/store/collections/stored-hash.js';
import type { RequestOfType } from '../../../core/store/keyspace.js';
import type { ReadKey } from '../../../core/store/overlay/overlay-key.js';
import type { KeyReply, KvReply, ReadReply } from '../../../core/store/requests.js';
import {
  type FastRequest,
  KeyNeeded,
  type SingleCommandResult,
  type ScriptedTransaction,
} from '../../../core/store/scripts.js';
import type { PartitionServiceDeps } from './partition-deps.js';

/** A larger reply takes the slow path, which accounts for its memory. */
const MAX_BYTES = 64 * 1024;

const NO_REPLIES: readonly KeyReply[] = [];

export class FastPath {
  /** The collection that the last `tryCommand` or `tryOpen` found. It is valid until the next change to the store. */
  opened: StoredHash | undefined;
  private readonly deps: PartitionServiceDeps;
  private nowMs = 0;

  constructor(deps: PartitionServiceDeps) {
    this.deps = deps;
  }

  /** Returns undefined if the request needs the slow path. The caller checks that this node may serve reads. */
  tryRead(request: FastRequest): KvReply | undefined {
    const { primary, holds, clock } = this.deps;
    const tag = primary.store.partition.keyTag(request.key);
    if (holds?.recalls.affects(tag) === true || primary.uncommittedIndexOf(tag) > primary.commitIndex) return undefined;
    this.nowMs = clock.timeMs();
    if (request.type === 'transaction') {
      const result = request.script.readsOnly ? this.tryCommand(request, this.nowMs) : undefined;
      return result && { type: 'transaction', replies: NO_REPLIES, encodedReply: result.encodedReply };
    }
    if (this.deps.watch?.reservedMs(request.key) !== undefined) return undefined;
    if (request.type === 'inspect') return this.tryKey(request);
    const { key, hash } = request;
    if (hash?.type !== 'fields') return undefined;
    const found = this.tryKey({ type: 'inspect', key, opens: true });
    if (found?.type !== 'inspect') return undefined;
    const { reader, version } = found;
    if (!found.found) return { type: 'get', value: null, version };
    if (reader === undefined || found.of !== (hash.of ?? 'hash')) return undefined;
    const values: (Uint8Array | undefined)[] = [];
    let bytes = 0;
    for (const name of hash.names) {
      const value = reader.field(name);
      bytes += value?.length ?? 0;
      if (value === undefined || bytes > MAX_BYTES) return undefined;
      values.push(value ?? undefined);
    }
    return { type: 'get', value: encodeValues(values), version };
  }

  /**
   * Runs a lone command on the newest state, and returns its write without executing it. Returns undefined if it needs
   * the slow path.
   */
  tryCommand(request: ScriptedTransaction, nowMs: number): SingleCommandResult | undefined {
    const { scripts, primary } = this.deps;
    this.nowMs = nowMs;
    try {
      return scripts?.runSingle(request, this.read, nowMs - primary.store.clockOffsetMs);
    } catch (error) {
      if (error instanceof KeyNeeded) return undefined;
      throw error;
    }
  }

  /** Looks up the collection that a change is for. Returns false if the change needs the slow path. */
  tryOpen({ key, change }: RequestOfType<'change-hash'>, nowMs: number): boolean {
    const { store } = this.deps.primary;
    this.nowMs = nowMs;
    if (change.type === 'rename' || !this.isAvailable({ type: 'inspect', key })) return false;
    if (store.lookUp(key, nowMs) === 'hit') {
      // The slow path advances the store's clock before it decides which fields have expired.
      if (store.entry.hasExpiringFields || store.entry.collection !== (change.of ?? 'hash')) return false;
      this.opened = store.hashes.found(key);
    } else this.opened = undefined;
    return true;
  }

  private readonly read: ReadKey = (request) => {
    const reply = this.tryKey(request);
    if (reply === undefined) throw new KeyNeeded(request.key, request);
    this.opened = reply.type === 'inspect' && reply.reader instanceof StoredHash ? reply.reader : undefined;
    return reply;
  };

  private tryKey(request: Parameters<ReadKey>[0]): ReadReply | undefined {
    return this.isAvailable(request) ? this.deps.decisions.read(request, this.nowMs) : undefined;
  }

  private isAvailable(request: Parameters<ReadKey>[0]): boolean {
    const { primary, decisions } = this.deps;
    const { store } = primary;
    if (decisions.recordsNeeded(request).length > 0) return false;
    return store.values.expiringBytes === 0 || store.lookUp(request.key, this.nowMs) !== 'expired';
  }
}
