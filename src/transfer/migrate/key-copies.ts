/** Copies single keys from a primary, each with the replication offset at which it had that value. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { isCollection, typeNamed } from '../../protocol/data-types.js';
import type { RedisCall, RedisConnection } from '../redis-source/connection.js';
import { memoryUsageOf } from '../redis-source/key-sizes.js';
import { replyProblem } from '../redis-source/problems.js';
import type { SourceKey } from './replayer.js';
import { ResyncNeeded } from './replica-link.js';
import { restorableDump } from './restorable-dump.js';
import type { Target } from './target.js';

/** A larger collection may exceed the limit of RESTORE, which a snapshot does not have. */
const LARGE_DUMP_BYTES = 4 * 1024 * 1024;
/** Further keys are fetched only while the copies take less than this. */
const COPIED_BYTES = 16 * 1024 * 1024;

export interface KeyCopy extends SourceKey {
  readonly offset: number;
  readonly type: string;
  /** Null if the key does not exist. */
  readonly dump: Buffer | null;
  /** 0 if the key does not expire. */
  readonly expiresAtMs: number;
}

/** Returns the replication offset in a reply to ROLE. */
export function offsetIn(role: unknown): number {
  const items = role as readonly unknown[];
  const offset = Number(String(items[0]) === 'master' ? items[1] : items[4]);
  if (offset >= 0) return offset;
  throw new DcacheError('UNREACHABLE', 'the source is a replica that has lost its primary');
}

/**
 * Returns copies of as many of the keys as fit in memory, in the order of their offsets. Each has its own transaction,
 * since keys may be in any slot.
 * @throws ResyncNeeded if a key is too large for a dump. A snapshot streams it.
 */
export async function fetchCopies(source: RedisConnection, keys: readonly SourceKey[]): Promise<KeyCopy[]> {
  const copies: KeyCopy[] = [];
  let bytes = 0;
  for (const database of new Set(keys.map((each) => each.database))) {
    await source.select(database);
    const own = keys.filter((each) => each.database === database);
    const sizes = await memoryUsageOf(
      source,
      own.map(({ key }) => key),
    );
    if (sizes.some((size) => size > LIMITS.maxAssembledBytes))
      throw new ResyncNeeded('a write to a large key has failed');
    const fetched: Promise<KeyCopy>[] = [];
    for (const [i, key] of own.entries()) {
      if (bytes >= COPIED_BYTES) break;
      bytes += sizes[i] ?? 0;
      fetched.push(fetchCopy(source, key));
    }
    copies.push(...(await Promise.all(fetched)));
  }
  return copies.sort((a, b) => a.offset - b.offset);
}

async function fetchCopy(source: RedisConnection, { database, key }: SourceKey): Promise<KeyCopy> {
  const commands = [['MULTI'], ['ROLE'], ['TIME'], ['PTTL', key], ['TYPE', key], ['DUMP', key], ['EXEC']];
  const replies = await source.sendAll(commands.map((words) => ['callBuffer', ...words]));
  const failure = replies.flat().find((reply) => reply instanceof Error);
  if (failure !== undefined) throw replyProblem(source.name, failure);
  const [role, [seconds, micros], ttlMs, type, dump] = replies.at(-1) as [
    unknown,
    Buffer[],
    number,
    Buffer,
    Buffer | null,
  ];
  const nowMs = 1000 * Number(seconds) + Math.floor(Number(micros) / 1000);
  return {
    database,
    key,
    offset: offsetIn(role),
    type: String(type),
    dump,
    expiresAtMs: ttlMs < 0 ? 0 : nowMs + ttlMs,
  };
}

export async function installCopies(
  target: Target,
  database: number,
  copies: readonly KeyCopy[],
  omissions: OmissionReport,
): Promise<void> {
  const redisCalls = copies.map(({ key, dump, expiresAtMs }): RedisCall =>
    dump === null
      ? ['del', key]
      : ['restore', key, expiresAtMs, restorableDump(key, dump, omissions), 'REPLACE', 'ABSTTL'],
  );
  const replies = await target.ask(database, redisCalls);
  for (const [i, { key, type, dump }] of copies.entries()) {
    const reply = replies[i];
    if (!(reply instanceof Error) || dump === null) continue;
    const known = typeNamed(type);
    if (isCollection(known) && dump.length > LARGE_DUMP_BYTES)
      throw new ResyncNeeded('a write to a large collection has failed');
    if (known !== undefined) omissions.add('limit', key, reply.message);
    else omissions.add('type', key, `it has the type ${type}`);
    await target.ask(database, [['del', key]]);
  }
}
