/**
 * Tests that this build reads every entry from the data directories of an earlier release, after a clean shutdown or a
 * crash.
 */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { ClusterShape } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { isAtLeast, RELEASES } from './releases.js';
import { withRelease, type ReleaseScene } from './release-scene.js';

const RAFT_OF_THREE: ClusterShape = { mode: 'raft', nodes: 3 };
const ECC_OF_THREE: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const HOUR_MS = 3_600_000;

/** A line of `dcache kv dump`. */
interface Entry {
  readonly key?: string;
  readonly keyBase64?: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly ttlMs?: number;
  /** From release 0.4.0 on. */
  readonly endsAtMs?: number;
  readonly dumpedMs?: number;
  readonly streamJson?: unknown;
}

interface Dump {
  readonly atMs: number;
  /** By key. */
  readonly entries: ReadonlyMap<string, Entry>;
}

async function dump(scene: ReleaseScene): Promise<Dump> {
  const { exitCode, stdout, stderr } = await scene.cli(['kv', 'dump']);
  expect(exitCode, stderr).toBe(0);
  const entries = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Entry & { readonly dump?: number; readonly dumpKeys?: number })
    // These marks describe the file, not the key.
    .map(({ dump: _first, dumpKeys: _last, ...entry }) => entry);
  return {
    atMs: Date.now(),
    entries: new Map(entries.map((entry) => [entry.key ?? `${entry.keyBase64}, bytes`, entry])),
  };
}

/** The same entries; lifetimes have gone on. */
function expectSame(now: Dump, then: Dump): void {
  expect(now.entries.size).toBe(then.entries.size);
  for (const [key, { ttlMs, endsAtMs: _then, dumpedMs: _copyThen, ...entry }] of then.entries) {
    const { ttlMs: left, endsAtMs: _now, dumpedMs: _copyNow, ...same } = now.entries.get(key) ?? {};
    expect(same).toEqual(entry);
    if (ttlMs === undefined) expect(left).toBeUndefined();
    else {
      expect(left).toBeLessThanOrEqual(ttlMs);
      // A dump takes a while, and its time is that of its end.
      expect(left).toBeGreaterThan(ttlMs - (now.atMs - then.atMs) - HOUR_MS / 2);
    }
  }
}

/** Entries of every kind, in snapshots and in the log behind them. */
async function fill(scene: ReleaseScene): Promise<void> {
  const client = scene.client();
  const names = Array.from({ length: 3_000 }, (_, i) => `key ${i}`);
  await client.mset(names.map((key) => [key, `${key} `.repeat(50)]));
  await client.mset(
    names.slice(0, 500).map((key) => [key, 'again']),
    { ttlMs: 10 * HOUR_MS },
  );
  await client.mdel(names.slice(400, 700));
  await client.set('large', 'large '.repeat(500_000));
  await client.increment('counter', 2n ** 62n);
  await client.append('counter', '0').catch(() => undefined);
  await client.set(Buffer.from([0, 255, 10]), 'under a key that is no text');
  await client.set('empty', '');
}

describe.each(RELEASES)('of $release', (old) => {
  test.each(['SIGTERM', 'SIGKILL'] as const)('three raft nodes that ended by %s', async (signal) => {
    await withRelease(old, RAFT_OF_THREE, async (scene) => {
      await scene.startAll({ 'snapshot-bytes': '1000000' });
      await fill(scene);
      scene.commandsOf = 'old release';
      const then = await dump(scene);
      expect(then.entries.size).toBeGreaterThan(2_700);
      await Promise.all(
        scene.founders.map(async (id) => {
          scene.node(id).signal(signal);
          await scene.node(id).ended;
        }),
      );

      scene.commandsOf = 'this build';
      for (const id of scene.founders) scene.choose(id, 'this build');
      await Promise.all(scene.founders.map((id) => scene.start(id)));
      await scene.untilServing();
      expectSame(await dump(scene), then);
    });
  });

  test('three raft nodes take users, and have them in their snapshots', async () => {
    await withRelease(old, RAFT_OF_THREE, async (scene) => {
      const stopAll = async (): Promise<void> => {
        for (const id of scene.founders) scene.node(id).signal('SIGTERM');
        await Promise.all(scene.founders.map((id) => scene.node(id).ended));
      };
      const flags = { 'snapshot-bytes': '100000', 'cluster-secret-file': 'secret' };
      const startAll = async (): Promise<void> => {
        await Promise.all(scene.founders.map((id) => scene.start(id, flags)));
        await scene.untilServing();
      };
      await scene.startAll({ 'snapshot-bytes': '100000' });
      await scene.client().set('key', 'value');
      await stopAll();

      writeFileSync(join(scene.folder, 'secret'), randomBytes(32).toString('hex'));
      scene.commandsOf = 'this build';
      for (const id of scene.founders) scene.choose(id, 'this build');
      await startAll();
      await scene.until('the cluster can have users', async () => {
        return (await scene.cli(['user', 'set', 'default', '--role', 'admin', '--no-password'])).exitCode === 0;
      });
      const users = await scene.cli(['user', 'list', '--json']);
      expect(JSON.parse(users.stdout)).toMatchObject({ users: [{ name: 'default', role: 'admin' }] });
      // By then the log begins behind the command that has made the user.
      await scene.client().mset(Array.from({ length: 5_000 }, (_, i) => [`key ${i}`, 'x'.repeat(100)]));
      await stopAll();

      await startAll();
      for (const id of scene.founders) expect(scene.node(id).stderr).toContain('state restored from a snapshot');
      expect(await scene.cli(['user', 'list', '--json'])).toEqual(users);
      expect(await scene.client().get('key')).toBe('value');
    });
  });
});

/** Data types and databases that release 0.3.0 has added, each as a command that writes it and one that reads it. */
const COLLECTIONS: readonly (readonly [write: string, read: string])[] = [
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
async function send(scene: ReleaseScene, commands: readonly string[]): Promise<string[]> {
  const socket = await RedisSocket.open(scene.planOf('n1').redis);
  try {
    const replies: string[] = [];
    for (const command of commands) replies.push(await socket.ask(...command.split(' ')));
    expect(replies.filter((reply) => reply.startsWith('-'))).toEqual([]);
    return replies;
  } finally {
    socket.close();
  }
}

// Earlier releases have no collections, and write no values to disk in ecc mode.
describe.each(RELEASES.filter((release) => isAtLeast(release, '0.3.0')))('of $release, with all data types', (old) => {
  test.each([
    { name: 'ecc nodes after a stop', shape: ECC_OF_THREE, flags: {}, signal: 'SIGTERM' },
    {
      name: 'ecc nodes with journals after a kill',
      shape: ECC_OF_THREE,
      flags: { persist: 'always' },
      signal: 'SIGKILL',
    },
    {
      name: 'raft nodes after a kill',
      shape: RAFT_OF_THREE,
      flags: { 'snapshot-bytes': '1000000' },
      signal: 'SIGKILL',
    },
  ] as const)('three $name', async ({ shape, flags, signal }) => {
    await withRelease(old, shape, async (scene) => {
      const reads = COLLECTIONS.map(([, read]) => read);
      await scene.startAll(flags);
      await scene.untilReady(...scene.founders);
      await send(
        scene,
        COLLECTIONS.map(([write]) => write),
      );
      await fill(scene);
      scene.commandsOf = 'old release';
      const [then, collections] = [await dump(scene), await send(scene, reads)];
      if (signal === 'SIGTERM') expect((await scene.cli(['cluster', 'stop'])).exitCode).toBe(0);
      else for (const id of scene.founders) scene.node(id).signal(signal);
      await Promise.all(scene.founders.map((id) => scene.node(id).ended));

      scene.commandsOf = 'this build';
      for (const id of scene.founders) scene.choose(id, 'this build');
      await Promise.all(scene.founders.map((id) => scene.start(id, flags)));
      await scene.untilReady(...scene.founders);
      // This build adds a readable form to the fields that release 0.3.0 wrote for a stream.
      const streamJson: unknown = expect.objectContaining({ entries: [{ id: '1-1', fields: ['a', 'b'] }] });
      const entries = new Map(then.entries).set('stream', { streamJson, ...then.entries.get('stream') });
      expectSame(await dump(scene), { ...then, entries });
      expect(await send(scene, reads)).toEqual(collections);

      // A rollback by way of a dump needs the earlier release to read what this build writes.
      const { stdout: input } = await scene.cli(['kv', 'dump', 'key 1']);
      expect(input).toContain('endsAtMs');
      const { stdout: stream } = await scene.cli(['kv', 'dump', 'stream']);
      scene.commandsOf = 'old release';
      expect(await scene.cli(['kv', 'load', '-'], { input: stream })).toMatchObject({ exitCode: 0 });
      expect(await send(scene, reads)).toEqual(collections);
      expect(await scene.cli(['kv', 'load', '-'], { input })).toMatchObject({ exitCode: 0 });
    });
  });
});
