/**
 * Writes the records of an import. A record replaces its key, so it can be written again after an unknown outcome, and
 * the import survives a failover. Short strings are written in bulk sets. Any other string, or a small
 * collection, is one request.
 */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { DcacheClient } from '../../client/client.js';
import { type ClientRequests, requestsOf } from '../../client/hashes.js';
import { forEachKey, MAX_CONCURRENCY } from '../../client/multi-key.js';
import { replyToPart } from '../../protocol/bulk-sets.js';
import type { Field } from '../../protocol/fields.js';
import { ALWAYS, type Lifetime, type PackedBulkSet, replacement } from '../../protocol/requests.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { longestPatchedKey } from '../../core/store/segments/patches.js';
import type { Ask } from '../../service/ask.js';
import { Retries } from '../retries.js';
import { type BulkOptions, BulkPacker, recordsIn } from './bulk-packer.js';
import { writeLongString } from './long-strings.js';
import { PartialKeyError, partialKeyWarning } from './partial-keys.js';
import { type KvRecord, type LargeCollection, type LargeString, writtenLifetimeOf } from './record.js';
import { writeCollection } from './write-collection.js';
import type { TransferHost } from '../host.js';

/** An import fails when no write has succeeded for this many request timeouts. */
const TIMEOUTS_WITHOUT_PROGRESS = 6;
/**
 * A chunk of a collection has at most this share of `maxSetBytes`. It is admitted with all the segments that it may open,
 * which for a full-sized chunk can exceed what a small node has left.
 */
const CHUNK_SHARE = 1 / 8;

/** Returns whether a failover can cause this error. */
export function isTransient(error: unknown): error is DcacheError {
  if (!(error instanceof DcacheError)) return false;
  return error.retryable || error.code === 'OUTCOME_UNKNOWN' || error.code === 'DEADLINE_EXCEEDED';
}

export interface WriterOptions {
  /** Reports the partially written keys if the process exits. */
  readonly host?: Pick<TransferHost, 'noteOnExit'> | undefined;
  /** The TTL for records that have none of their own. */
  readonly ttlMs?: number | undefined;
  /** Whether to write what has expired by the local clock, for a cluster whose expiry is paused. */
  readonly keepsExpired?: boolean | undefined;
  /** See `ImportPacer`. */
  readonly pacer?: ({ paced(ask: Ask): Ask } & BulkOptions) | undefined;
  /** A longer string is written in parts, which are compressed meanwhile. */
  readonly maxSetBytes?: number | undefined;
  /** Whether the data is known to fit, so that a refusal only means that cleaning or compression lags. */
  readonly isKnownToFit?: boolean | undefined;
}

/** The numbers of keys that were set, and that had expired. */
export interface WriteCounts {
  loaded: number;
  expired: number;
}

export class RecordWriter {
  private readonly requests: ClientRequests;
  private readonly host: WriterOptions['host'];
  /** Undefined if the cluster takes no bulk sets. */
  private readonly packer: BulkPacker | undefined;
  private readonly maxSetBytes: number;
  private readonly ask: Ask;
  private readonly retries: Retries;
  private readonly ttlMs: number | undefined;
  private readonly keepsExpired: boolean;

  constructor(
    client: DcacheClient<Buffer>,
    { host, ttlMs, keepsExpired = false, pacer, maxSetBytes = Infinity, isKnownToFit = false }: WriterOptions = {},
  ) {
    const { ask, timeoutMs } = (this.requests = requestsOf(client));
    if (pacer !== undefined) this.packer = new BulkPacker(pacer, this.requests.logOfSlot);
    const paced = pacer?.paced(ask) ?? ask;
    const whileFull = new Retries(2 * timeoutMs, (error) => asDcacheError(error).code === 'STORE_FULL');
    this.ask = isKnownToFit ? (request) => whileFull.run(() => paced(request)) : paced;
    this.maxSetBytes = maxSetBytes;
    // A cluster that is down from the start is reported at once.
    this.retries = new Retries(
      TIMEOUTS_WITHOUT_PROGRESS * timeoutMs,
      (error, hasSucceeded) => isTransient(error) && (hasSucceeded || error.outcome !== 'not-done'),
    );
    this.host = host;
    this.ttlMs = ttlMs;
    this.keepsExpired = keepsExpired;
  }

  /** Writes records with distinct keys, and adds each to `counts`. It settles only when no write is in flight. */
  async writeAll(
    records: readonly KvRecord[],
    counts: WriteCounts,
    bulks: readonly PackedBulkSet[] = [],
  ): Promise<void> {
    const [first] = records;
    // The first reply tells the client the partitions.
    const startsAlone = this.packer !== undefined && records.length > MAX_CONCURRENCY && !this.requests.knowsLogs();
    if (first !== undefined && startsAlone) await this.writeEach([first], counts);
    const packer = this.packer !== undefined && this.requests.knowsLogs() ? this.packer : undefined;
    const nowMs = this.keepsExpired ? 0 : Date.now();
    const singles = records
      .slice(startsAlone ? 1 : 0)
      .filter((record) => packer === undefined || !packer.tryAddRecord(record, this.ttlMs, nowMs));
    const outcomes = await Promise.allSettled(
      [...bulks, ...(packer?.take() ?? [])].map(async (bulk) => {
        const unwritten = await this.writeBulk(bulk);
        counts.loaded += bulk.packed.count - unwritten.length;
        singles.push(...unwritten);
      }),
    );
    const failure = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) {
      for (const { large } of singles) if (large !== undefined && 'close' in large) large.close?.();
      throw failure.reason;
    }
    await this.writeEach(singles, counts);
  }

  /** Returns false, and writes nothing, if the key or all its fields have expired. */
  async write(record: KvRecord): Promise<boolean> {
    const { key, value, fields, large, as, endsAtMs = Infinity } = record;
    const nowMs = this.keepsExpired ? 0 : Date.now();
    if (endsAtMs <= nowMs) return false;
    const content = large ?? (fields === undefined ? undefined : { fields: () => fields });
    if (content !== undefined && 'fields' in content) return this.writeCollection(record, content, nowMs);
    const lifetime = writtenLifetimeOf(record, this.ttlMs);
    if (as === undefined) await this.writeString(key, content ?? value, lifetime);
    else await this.retries.run(() => this.ask(replacement(key, value, lifetime, as)));
    return true;
  }

  async delete(key: Uint8Array): Promise<void> {
    await this.retries.run(() => this.ask({ type: 'delete', key, condition: ALWAYS }));
  }

  private async writeEach(records: readonly KvRecord[], counts: WriteCounts): Promise<void> {
    await forEachKey(records, async (record) => ((await this.write(record)) ? counts.loaded++ : counts.expired++));
  }

  /**
   * Returns the records that must be written one by one, because of a refusal. That finds the key at fault, fills the
   * last of the memory, and follows a reshape.
   */
  private async writeBulk(bulk: PackedBulkSet): Promise<readonly KvRecord[]> {
    if (bulk.packed.count === 1) return recordsIn(bulk);
    try {
      const answer = await this.retries.run(() => this.requests.ask(bulk));
      const isComplete = answer.type === 'transaction' && answer.replies?.every(({ type }) => type === 'set');
      if (isComplete === true && replyToPart(answer, bulk.packed.count - 1) !== undefined) return [];
      return recordsIn(bulk).filter((_, i) => replyToPart(answer, i)?.type !== 'set');
    } catch (error) {
      if (isTransient(error) || asDcacheError(error).outcome !== 'not-done') throw error;
      return recordsIn(bulk);
    }
  }

  private writeString(key: Buffer, content: Buffer | LargeString, lifetime: Lifetime): Promise<unknown> {
    const prefersParts = content.length > this.maxSetBytes && key.length <= longestPatchedKey(STANDARD_LAYOUT);
    if (prefersParts || content.length > LIMITS.maxAssembledBytes) {
      const long = Buffer.isBuffer(content) ? { length: content.length, parts: () => [content] } : content;
      const cancelWarning = this.host?.noteOnExit(partialKeyWarning(key));
      return writeLongString(this.ask, key, long, lifetime, (attempt) => this.retries.run(attempt)).finally(
        cancelWarning,
      );
    }
    const value = Buffer.isBuffer(content) ? content : joined(content);
    return this.retries.run(() => this.ask({ type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false }));
  }

  /** After a failure a partial collection is deleted, or the error says that it remains. */
  private async writeCollection(record: KvRecord, content: LargeCollection, nowMs: number): Promise<boolean> {
    const { key, of } = record;
    const lifetime = writtenLifetimeOf(record, this.ttlMs);
    const maxChunkBytes = CHUNK_SHARE * this.maxSetBytes;
    const state = { isPartial: false, mayHaveWritten: false };
    const ask: Ask = async (request) => {
      try {
        const answer = await this.ask(request);
        state.mayHaveWritten = true;
        return answer;
      } catch (error) {
        state.mayHaveWritten ||= asDcacheError(error).outcome !== 'not-done';
        throw error;
      }
    };
    let cancelWarning: (() => void) | undefined;
    const onPartial = (): void => {
      state.isPartial = true;
      cancelWarning ??= this.host?.noteOnExit(partialKeyWarning(key));
    };
    try {
      return await this.retries.run(() =>
        writeCollection(ask, {
          key,
          of,
          lifetime,
          maxChunkBytes,
          onPartial,
          fields: unexpired(content.fields(), nowMs),
        }),
      );
    } catch (error) {
      if (!state.isPartial || !state.mayHaveWritten) throw error;
      await this.ask({ type: 'delete', key, condition: ALWAYS }).catch((obstacle: unknown) => {
        throw new PartialKeyError(error, key, asDcacheError(obstacle).message);
      });
      throw error;
    } finally {
      cancelWarning?.();
      content.close?.();
    }
  }
}

function* unexpired(fields: Iterable<Field | undefined>, nowMs: number): Generator<Field | undefined, void> {
  for (const field of fields) yield (field?.expiresAtMs ?? Infinity) > nowMs ? field : undefined;
}

/** Joins the parts without holding them all. */
function joined(content: LargeString): Uint8Array {
  let fullValue: Uint8Array | undefined;
  let at = 0;
  for (const part of content.parts()) {
    if (part.length === content.length) fullValue = part;
    else (fullValue ??= new Uint8Array(content.length)).set(part, at);
    at += part.length;
  }
  return fullValue ?? new Uint8Array(0);
}
