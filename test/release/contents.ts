/** Writes the contents of the data directory tests, and compares them before and after an upgrade. */
import { expect } from 'vitest';
import { setAll, untilWritten } from '../process/ecc-scenario.js';
import { readAll } from '../process/harness.js';
import { documents } from '../support/documents.js';
import { RedisSocket } from '../support/redis-socket.js';
import type { ReleaseScenario } from './release-scenario.js';

const HOUR_MS = 3_600_000;

/** A line of `dcache kv dump`. */
export interface Entry {
  readonly key?: string;
  readonly keyBase64?: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly set?: readonly string[];
  readonly ttlMs?: number;
  /** From release 0.4.0 on. */
  readonly endsAtMs?: number;
  readonly dumpedMs?: number;
  readonly streamBase64?: unknown;
  readonly streamJson?: unknown;
}

export interface Dump {
  readonly atMs: number;
  /** Dumps the cluster, by key. */
  readonly entries: ReadonlyMap<string, Entry>;
}

export async function dump(scenario: ReleaseScenario): Promise<Dump> {
  const { exitCode, stdout, stderr } = await scenario.cli(['kv', 'dump']);
  expect(exitCode, stderr).toBe(0);
  return { atMs: Date.now(), entries: entriesOf(stdout) };
}

/** Parses the output of `dcache kv dump`. */
export function entriesOf(text: string): Dump['entries'] {
  const entries = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Entry & { readonly dump?: number; readonly dumpKeys?: number })
    // These marks describe the file, not the key.
    .map(({ dump: _first, dumpKeys: _last, ...entry }) => entry);
  return new Map(entries.map((entry) => [entry.key ?? `${entry.keyBase64}, bytes`, entry]));
}

/** Checks that the entries are the same, allowing for elapsed TTLs. */
export function expectSame(after: Dump, before: Dump): void {
  expect(after.entries.size).toBe(before.entries.size);
  for (const [key, { ttlMs, endsAtMs: _then, dumpedMs: _copyThen, ...entry }] of before.entries) {
    const { ttlMs: left, endsAtMs: _now, dumpedMs: _copyNow, ...same } = after.entries.get(key) ?? {};
    expect(same).toEqual(entry);
    if (ttlMs === undefined) expect(left).toBeUndefined();
    else {
      expect(left).toBeLessThanOrEqual(ttlMs);
      // A dump takes a while, and its time is that of its end.
      expect(left).toBeGreaterThan(ttlMs - (after.atMs - before.atMs) - HOUR_MS / 2);
    }
  }
}

/** Adds the readable form of the stream of `COLLECTIONS`, which the dumps of release 0.3.0 and of format 8 lack. */
export function withReadableStream({ atMs, entries }: Dump): Dump {
  const streamJson: unknown = expect.objectContaining({ entries: [{ id: '1-1', fields: ['a', 'b'] }] });
  return { atMs, entries: new Map(entries).set('stream', { streamJson, ...entries.get('stream') }) };
}

/**
 * Works like `expectSame` for a dump that was taken long ago, on a machine whose clock may have been ahead of this one.
 * Later releases may add fields to an entry.
 */
export function expectKept(after: Dump, before: Dump): void {
  expect([...after.entries.keys()].sort()).toEqual([...before.entries.keys()].sort());
  const toleranceMs = Math.abs(after.atMs - before.atMs) + HOUR_MS;
  for (const [key, { ttlMs, endsAtMs: _then, dumpedMs: _copyThen, ...entry }] of before.entries) {
    const found = after.entries.get(key);
    expect(found, key).toEqual({ ...found, ...entry });
    if (ttlMs === undefined) expect(found?.ttlMs, key).toBeUndefined();
    else expect(Math.abs((found?.ttlMs ?? Infinity) - ttlMs), key).toBeLessThan(toleranceMs);
  }
}

/** Writes entries of every kind, both in snapshots and in the log after them. */
export async function fill(scenario: ReleaseScenario): Promise<void> {
  const client = await scenario.oldClient();
  const names = Array.from({ length: 3_000 }, (_, i) => `key ${i}`);
  // A cold node of an earlier release can miss the deadline of these on a busy machine.
  await setAll(
    scenario,
    client,
    names.map((key) => [key, `${key} `.repeat(50)]),
  );
  const again = names.slice(0, 500).map((key) => [key, 'again'] as const);
  await untilWritten(scenario, () => client.mset(again, { ttlMs: 10 * HOUR_MS }));
  await untilWritten(scenario, () => client.mdel(names.slice(400, 700)));
  await setAll(scenario, client, [['large', 'large '.repeat(500_000)]]);
  await client.increment('counter', 2n ** 62n);
  await client.append('counter', '0').catch(() => undefined);
  await client.set(Buffer.from([0, 255, 10]), 'under a key that is no text');
  await client.set('empty', '');
}

/**
 * Writes values until an earlier release has trained a dictionary, and then others, which it must compress. Returns a
 * function that checks all of them.
 */
export async function fillCompressed(scenario: ReleaseScenario): Promise<() => Promise<void>> {
  const client = await scenario.oldClient();
  // Earlier releases leave the large values uncompressed, so any leader stores enough to train another dictionary.
  // They follow the small ones, because a release that finds only large values waits ten minutes for its next trial.
  const entries = Array.from(
    { length: 2_000 },
    (_, i) => [`document ${i * 7_919}`, documents(i, i >= 920 && i < 1_000 ? 100_000 : 2_000)] as const,
  );
  const write = async (from: number, end: number): Promise<void> => {
    for (let at = from; at < end; at += 100) await setAll(scenario, client, entries.slice(at, at + 100));
  };
  const compressedBytes = async (): Promise<number> =>
    (await scenario.untilServing()).nodes.reduce((sum, { packedRawBytes }) => sum + packedRawBytes, 0);
  await write(0, 1_000);
  // A leader trains only if it stores 1 MiB, and any node may lead. Consecutive key names do not spread that evenly.
  await scenario.until('each node stores enough to train a dictionary', async () =>
    (await scenario.untilServing()).nodes.every(({ bytesFor }) => (bytesFor['live'] ?? 0) > 1_700_000),
  );
  await scenario.until('the earlier release compresses', async () => (await compressedBytes()) > 0);
  await write(1_000, 2_000);
  await scenario.until('it has compressed 1,000 values', async () => (await compressedBytes()) >= 1_000 * 2_000);
  return async () => {
    const keys = entries.map(([key]) => key);
    const values = await readAll(scenario, scenario.client(), keys);
    expect(keys.filter((_, i) => values[i] !== entries[i]?.[1])).toEqual([]);
  };
}

/** Waits until the LZ4 dictionary is dropped. This build compresses only once it has a Zstandard dictionary. */
export async function untilConverted(scenario: ReleaseScenario): Promise<void> {
  await scenario.until('this build compresses', async () =>
    (await scenario.untilServing()).nodes.some(({ packedRawBytes }) => packedRawBytes > 0),
  );
  await scenario.untilDictionaries(1);
}

/** Data types and databases that release 0.3.0 has added, each as a command that writes it and one that reads it. */
export const COLLECTIONS: readonly (readonly [write: string, read: string])[] = [
  ['HSET hash a 1 b 2', 'HMGET hash a b'],
  ['PEXPIREAT hash 4102444800000', 'PEXPIRETIME hash'],
  ['RPUSH list a b c', 'LRANGE list 0 -1'],
  ['SADD set a b', 'SMISMEMBER set a b c'],
  ['ZADD sorted 1 a 2 b', 'ZRANGE sorted 0 -1 WITHSCORES'],
  ['XADD stream 1-1 a b', 'XRANGE stream - +'],
  ['XGROUP CREATE stream group 0', 'XINFO GROUPS stream'],
  ['XREADGROUP GROUP group consumer STREAMS stream >', 'XPENDING stream group'],
  ['SELECT 3', 'SELECT 3'],
  ['SET elsewhere value', 'GET elsewhere'],
];

/** Sends the commands on one connection, and returns their replies, none of which may be an error. */
export async function send(scenario: ReleaseScenario, commands: readonly string[]): Promise<string[]> {
  const socket = await RedisSocket.open(scenario.planOf('n1').redis);
  try {
    const replies: string[] = [];
    for (const command of commands) replies.push(await socket.ask(...command.split(' ')));
    expect(replies.filter((reply) => reply.startsWith('-'))).toEqual([]);
    return replies;
  } finally {
    socket.close();
  }
}
