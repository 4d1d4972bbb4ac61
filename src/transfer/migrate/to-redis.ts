/** Writes a capture of the cluster to a Redis, a Valkey or a Redis Cluster. */
import { randomBytes } from 'node:crypto';
import { DcacheError } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { finished } from '../../base/paced.js';
import type { Progress } from '../../base/progress-bar.js';
import { crc64 } from '../../redis/rdb/crc64.js';
import type { BackLengths } from '../../redis/rdb/packed-lists.js';
import type { Capture, CapturedKey, RdbFormat } from '../../redis/rdb/write-rdb.js';
import { needsActiveTimes } from '../../redis/rdb/write-streams.js';
import { tempKeyInSlot } from './temporary-key.js';
import type { RedisCall, RedisConnection } from '../redis-source/connection.js';
import type { Primaries } from '../redis-source/primaries.js';

const BATCH_KEYS = 2_000;
const BATCH_BYTES = 4 * 1024 * 1024;
/** This is Redis' default `proto-max-bulk-len`, above which it closes the connection. */
const MAX_PAYLOAD_BYTES = 512 * 1024 * 1024;
/** A server refuses a payload of a later version than its own. Redis 5 has version 9. */
const PAYLOAD_VERSIONS: Readonly<Record<RdbFormat, number>> = {
  redis7: 9,
  'redis7.4': 12,
  'redis8.8': 12,
  valkey9: 80,
  'valkey9.1': 80,
};
/** The shortest string whose back-length differs between servers. */
const PROBE_BYTES = 16_378;

interface Restore {
  readonly database: number;
  readonly key: Buffer;
  readonly redisCall: RedisCall;
}

/** Deletes what the copy replaces: the database that the address names, or else all keys and functions. */
export async function clearRedis(redis: Primaries): Promise<void> {
  const isWhole = redis.topology.address.database === undefined;
  const redisCalls: RedisCall[] = [[isWhole ? 'flushall' : 'flushdb', 'ASYNC']];
  if (isWhole && (await redis.libraries()).size > 0) redisCalls.push(['call', 'FUNCTION', 'FLUSH']);
  for (const connection of redis.connections)
    for (const reply of await connection.sendAll(redisCalls))
      if (reply instanceof Error) throw refusal(connection, reply);
}

/** Returns the number of keys written. If the address names a database, database 0 is written to it, and no other. */
export async function copyToRedis(
  capture: Capture,
  redis: Primaries,
  omissions: OmissionReport,
  progress: Progress,
): Promise<number> {
  const only = redis.topology.address.database;
  const format = formatFor(await redis.connectionFor().info('server'));
  const batch: Restore[] = [];
  let [bytes, written] = [0, 0];
  for (const captured of capture.keys(omissions)) {
    if (only !== undefined && captured.database !== 0) continue;
    const key = Buffer.from(captured.name);
    let unportableItems = 0;
    let payload = payloadOf(captured, format, { onUnportable: () => void unportableItems++ });
    if (unportableItems > 0) {
      const form = await probeBackLengths(redis.connectionFor(key), key);
      if (form === undefined) {
        omissions.add('type', key, 'its encoding depends on the server, which XADD and DUMP did not reveal');
        continue;
      }
      payload = payloadOf(captured, format, form);
    }
    if (payload === undefined) {
      omissions.add('limit', key, 'it exceeds the 512 MiB of RESTORE; load a file from `dcache backup` instead');
      continue;
    }
    if (format === 'redis7') reportLosses(captured, key, omissions);
    const redisCall: RedisCall = ['restore', key, captured.expiresAtMs ?? 0, payload, 'REPLACE', 'ABSTTL'];
    bytes += payload.length;
    if (batch.push({ database: only ?? captured.database, key, redisCall }) < BATCH_KEYS && bytes < BATCH_BYTES)
      continue;
    written += await send(redis, batch.splice(0), omissions);
    bytes = 0;
    progress.update(written, `${written} keys`);
  }
  written += await send(redis, batch, omissions);
  for (const code of capture.libraries) {
    const load: RedisCall = ['call', 'FUNCTION', 'LOAD', 'REPLACE', Buffer.from(code, 'latin1')];
    const replies = await Promise.all(redis.connections.map((connection) => connection.sendAll([load])));
    const failure = replies.flat().find((reply) => reply instanceof Error);
    if (failure !== undefined)
      omissions.add('function', Buffer.from(/name=(\S+)/.exec(code)?.[1] ?? ''), failure.message);
  }
  await redis.checkSlots();
  return written;
}

/** Reports what the format of Redis 7.0 cannot hold. */
function reportLosses(captured: CapturedKey, key: Buffer, omissions: OmissionReport): void {
  const { value } = captured;
  const [expiring] = captured.expiringFields();
  if (expiring !== undefined) omissions.add('field-expiry', key, 'field TTLs need Redis 7.4 or Valkey 9');
  if (value instanceof Uint8Array) return;
  if (value.of === 'stream' && value.byName !== undefined && finished(needsActiveTimes(value.byName)))
    omissions.add('metadata', key, 'the `inactive` time of its consumers became their `idle` time');
}

function formatFor(info: ReadonlyMap<string, string>): RdbFormat {
  if (info.has('dcache_cluster') || Number.parseInt(info.get('valkey_version') ?? '') >= 9) return 'valkey9';
  const [major = 0, minor = 0] = (info.get('redis_version') ?? '').split('.').map(Number);
  return major > 7 || (major === 7 && minor >= 4) ? 'redis7.4' : 'redis7';
}

/** Has the server encode a temporary stream in the slot of `key`. Its version would not reveal a backport. */
async function probeBackLengths(connection: RedisConnection, key: Buffer): Promise<BackLengths | undefined> {
  // DUMP cannot compress random bytes.
  const [probe, value] = [tempKeyInSlot(key), randomBytes(PROBE_BYTES)];
  const [added, dump, deleted] = await connection.sendAll([
    ['xadd', probe, '1-1', 'f', value],
    ['dumpBuffer', probe],
    ['del', probe],
  ]);
  if (deleted instanceof Error && !(added instanceof Error)) throw refusal(connection, deleted);
  if (!Buffer.isBuffer(dump) || !dump.includes(value)) return undefined;
  return { hasShortBackLengths: dump[dump.indexOf(value) + PROBE_BYTES] !== 0 };
}

/** Returns the payload for RESTORE, or undefined if it would be too large. */
function payloadOf(captured: CapturedKey, format: RdbFormat, form: BackLengths): Buffer | undefined {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for (const part of captured.encode(format, form)) {
    bytes += part.length;
    if (bytes + 10 > MAX_PAYLOAD_BYTES) return undefined;
    parts.push(part);
  }
  const payload = Buffer.concat(parts, bytes + 10);
  payload.writeUInt16LE(PAYLOAD_VERSIONS[format], bytes);
  payload.writeBigUInt64LE(crc64(payload.subarray(0, bytes + 2)), bytes + 2);
  return payload;
}

async function send(redis: Primaries, batch: readonly Restore[], omissions: OmissionReport): Promise<number> {
  let written = 0;
  const sendTo = async (connection: RedisConnection): Promise<void> => {
    const own = batch.filter(({ key }) => redis.connectionFor(key) === connection);
    for (const database of new Set(own.map((each) => each.database))) {
      const restores = own.filter((each) => each.database === database);
      const unselected = await connection.trySelect(database);
      const replies =
        unselected === undefined ? await connection.sendAll(restores.map(({ redisCall }) => redisCall)) : [];
      for (const [i, { key }] of restores.entries()) {
        const reply = replies[i];
        if (unselected !== undefined) omissions.add('database', key, `database ${database}: ${unselected.message}`);
        else if (!(reply instanceof Error)) written++;
        else if (reply.message.startsWith('ERR Bad data'))
          omissions.add('type', key, `${connection.name} cannot read its encoding`);
        else throw refusal(connection, reply);
      }
    }
  };
  await Promise.all(redis.connections.map(sendTo));
  return written;
}

function refusal({ name }: RedisConnection, { message }: Error): DcacheError {
  const code = message.startsWith('OOM') ? 'STORE_FULL' : 'NOT_ALLOWED';
  return new DcacheError(
    code,
    `${name} refused a write (${message.slice(0, 200)}); the copy is incomplete, so repeat it with --replace`,
  );
}
