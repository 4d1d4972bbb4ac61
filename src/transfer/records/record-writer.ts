/**
 * Writes the records of an import. A record replaces its key, so it can be written again after an unknown outcome, and
 * the import survives a failover. The client batches the requests of concurrent writes, and a string or a small
 * collection is one request.
 */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { DcacheClient } from '../../client/client.js';
import { requestsOf } from '../../client/hashes.js';
import type { Field } from '../../core/store/collections/fields.js';
import { ALWAYS, NO_EXPIRY, type Lifetime, replacement } from '../../core/store/requests.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { longestPatchedKey } from '../../core/store/segments/patches.js';
import { clampExpiry } from '../../redis/definition/command.js';
import type { Ask } from '../../service/ask.js';
import { Retries } from '../retries.js';
import { writeLongString } from './long-strings.js';
import { markPartial, PartialKeyError, unmarkPartial } from './partial-keys.js';
import type { KvRecord, LargeCollection, LargeString } from './record.js';
import { writeCollection } from './write-collection.js';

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
  /** The TTL for records that have none of their own. */
  readonly ttlMs?: number | undefined;
  /** Whether to write what has expired by the local clock, for a cluster whose expiry is paused. */
  readonly keepsExpired?: boolean | undefined;
  /** See `ImportPacer`. */
  readonly pacer?: { paced(ask: Ask): Ask } | undefined;
  /** A longer string is written in parts, which are compressed meanwhile. */
  readonly maxSetBytes?: number | undefined;
  /** Whether the data is known to fit, so that a refusal only means that cleaning or compression lags. */
  readonly isKnownToFit?: boolean | undefined;
}

export class RecordWriter {
  private readonly maxSetBytes: number;
  private readonly ask: Ask;
  private readonly retries: Retries;
  private readonly ttlMs: number | undefined;
  private readonly keepsExpired: boolean;

  constructor(
    client: DcacheClient<Buffer>,
    { ttlMs, keepsExpired = false, pacer, maxSetBytes = Infinity, isKnownToFit = false }: WriterOptions = {},
  ) {
    const { ask, timeoutMs } = requestsOf(client);
    const paced = pacer?.paced(ask) ?? ask;
    const whileFull = new Retries(2 * timeoutMs, (error) => asDcacheError(error).code === 'STORE_FULL');
    this.ask = isKnownToFit ? (request) => whileFull.run(() => paced(request)) : paced;
    this.maxSetBytes = maxSetBytes;
    // A cluster that is down from the start is reported at once.
    this.retries = new Retries(
      TIMEOUTS_WITHOUT_PROGRESS * timeoutMs,
      (error, hasSucceeded) => isTransient(error) && (hasSucceeded || error.outcome !== 'not-done'),
    );
    this.ttlMs = ttlMs;
    this.keepsExpired = keepsExpired;
  }

  /** Returns false, and writes nothing, if the key or all its fields have expired. */
  async write(record: KvRecord): Promise<boolean> {
    const { key, value, fields, large, as, endsAtMs = Infinity } = record;
    const nowMs = this.keepsExpired ? 0 : Date.now();
    if (endsAtMs <= nowMs) return false;
    const content = large ?? (fields === undefined ? undefined : { fields: () => fields });
    if (content !== undefined && 'fields' in content) return this.writeCollection(record, content, nowMs);
    const lifetime = this.lifetimeOf(record);
    if (as === undefined) await this.writeString(key, content ?? value, lifetime);
    else await this.retries.run(() => this.ask(replacement(key, value, lifetime, as)));
    return true;
  }

  async delete(key: Uint8Array): Promise<void> {
    await this.retries.run(() => this.ask({ type: 'delete', key, condition: ALWAYS }));
  }

  private lifetimeOf({ endsAtMs, ttlMs = this.ttlMs }: KvRecord): Lifetime {
    if (endsAtMs !== undefined) return { type: 'until', atMs: clampExpiry(BigInt(Math.floor(endsAtMs))) };
    return ttlMs === undefined ? NO_EXPIRY : { type: 'ttl', ttlMs };
  }

  private writeString(key: Buffer, content: Buffer | LargeString, lifetime: Lifetime): Promise<unknown> {
    const prefersParts = content.length > this.maxSetBytes && key.length <= longestPatchedKey(STANDARD_LAYOUT);
    if (prefersParts || content.length > LIMITS.maxValueBytes) {
      const long = Buffer.isBuffer(content) ? { length: content.length, parts: () => [content] } : content;
      return writeLongString(this.ask, key, long, lifetime, (attempt) => this.retries.run(attempt));
    }
    const value = Buffer.isBuffer(content) ? content : joined(content);
    return this.retries.run(() => this.ask({ type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false }));
  }

  /** After a failure a partial collection is deleted, or the error says that it remains. */
  private async writeCollection(record: KvRecord, content: LargeCollection, nowMs: number): Promise<boolean> {
    const { key, of } = record;
    const lifetime = this.lifetimeOf(record);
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
    const onPartial = (): void => {
      state.isPartial = true;
      markPartial(key);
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
      if (state.isPartial) unmarkPartial(key);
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
