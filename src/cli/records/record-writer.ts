/**
 * Writes the records of an import. A record replaces its key, so it can be written again after an unknown outcome, and
 * the import survives a failover. The client batches the requests of concurrent writes, and a string or a small
 * collection is one request.
 */
import { presentLine, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import type { DcacheClient } from '../../client/client.js';
import { requestsOf, setHash } from '../../client/hashes.js';
import { endOf } from '../../redis/exec/command.js';
import type { Ask } from '../../service/ask.js';
import { chunksOf } from '../../service/whole-collections.js';
import type { Collection } from '../../store/collection.js';
import { shownName } from '../../store/databases.js';
import { type Field, hasExpiry } from '../../store/hashes/fields.js';
import { ALWAYS, FOREVER, type Lifetime } from '../../store/requests.js';
import { Retries } from '../retries.js';
import { writeLongString } from './long-strings.js';
import type { KvRecord } from './record.js';

/** An import fails when no write has succeeded for this many request timeouts. */
const TIMEOUTS_WITHOUT_PROGRESS = 6;

/** Returns whether a failover can cause this error. */
export function isTransient(error: unknown): error is DcacheError {
  if (!(error instanceof DcacheError)) return false;
  return error.retryable || error.code === 'OUTCOME_UNKNOWN' || error.code === 'DEADLINE_EXCEEDED';
}

export class RecordWriter {
  private readonly ask: Ask;
  private readonly retries: Retries;
  private readonly ttlMs: number | undefined;

  /** @param ttlMs The TTL for records that have none of their own. */
  constructor(client: DcacheClient<Buffer>, ttlMs?: number) {
    const { ask, timeoutMs } = requestsOf(client);
    this.ask = ask;
    // A cluster that is down from the start is reported at once.
    this.retries = new Retries(
      TIMEOUTS_WITHOUT_PROGRESS * timeoutMs,
      (error, hasSucceeded) => isTransient(error) && (hasSucceeded || error.outcome !== 'not-done'),
    );
    this.ttlMs = ttlMs;
  }

  /** Returns false, and writes nothing, if the key or all its fields have expired. */
  async write(record: KvRecord): Promise<boolean> {
    const { key, value, of, endsAtMs = Infinity } = record;
    const nowMs = Date.now();
    const fields = record.fields?.filter(({ expiresAtMs = Infinity }) => expiresAtMs > nowMs);
    if (endsAtMs <= nowMs || fields?.length === 0) return false;
    const lifetime = this.lifetimeOf(record);
    if (fields === undefined) await this.writeString(key, value, lifetime);
    else await this.retries.run(() => this.writeCollection(key, of, fields, lifetime));
    return true;
  }

  async delete(key: Uint8Array): Promise<void> {
    await this.retries.run(() => this.ask({ type: 'delete', key, condition: ALWAYS }));
  }

  private lifetimeOf({ endsAtMs, ttlMs = this.ttlMs }: KvRecord): Lifetime {
    if (endsAtMs !== undefined) return { type: 'until', atMs: endOf(BigInt(Math.floor(endsAtMs))) };
    return ttlMs === undefined ? FOREVER : { type: 'ttl', ttlMs };
  }

  private writeString(key: Buffer, value: Buffer, lifetime: Lifetime): Promise<unknown> {
    if (value.length > LIMITS.maxValueBytes)
      return writeLongString(this.ask, key, value, lifetime, (attempt) => this.retries.run(attempt));
    return this.retries.run(() => this.ask({ type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false }));
  }

  /** A collection that is evicted between two steps keeps only its later fields, so it is checked, and deleted then. */
  private async writeCollection(
    key: Buffer,
    of: Collection | undefined,
    fields: readonly Field[],
    lifetime: Lifetime,
  ): Promise<void> {
    await setHash(this.ask, key, fields, { lifetime, of });
    if (fitsOneRequest(fields)) return;
    // A file may repeat a name, and a field with a TTL may have expired meanwhile.
    const lasting = new LargeMap<true>();
    for (const field of fields) if (!hasExpiry(field)) lasting.set(toLatin1(field.name), true);
    const state = await this.ask({ type: 'inspect', key });
    if (state.type !== 'inspect' || !state.found || (state.fieldCount ?? 0) >= lasting.size) return;
    await this.ask({ type: 'delete', key, condition: ALWAYS });
    throw new DcacheError(
      'STORE_FULL',
      `${presentLine(shownName(key))} was evicted or changed while it was being written`,
    );
  }
}

function fitsOneRequest(fields: readonly Field[]): boolean {
  const [first] = chunksOf(fields);
  return first?.length === fields.length;
}
