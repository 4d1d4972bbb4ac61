/** Kills real nodes, and takes a backup, in the middle of a transaction of 50 MB. The tests of a mode share a cluster. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openCapture } from '../../src/transfer/backup/open-capture.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { stringsIn } from '../support/memory-spool.js';
import { isRedundant, ProcessCluster } from '../support/process-cluster.js';

const KEYS = Array.from({ length: 1_000 }, (_, i) => `page:${i}`);
const VALUE_BYTES = 50_000;
const PHASES = ['stage', 'apply'] as const;

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let generation = 0;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape, {
      // A compressed batch would have too few log entries to be interrupted.
      compression: 'off',
      ...(shape.mode === 'ecc' && { persist: 'always' }),
    });
    expect(await writeNext()).toBe(true);
  });
  afterAll(() => cluster.stop());

  /** Returns undefined if the request fails. It is never sent twice. */
  async function ask<Result>(id: string, send: (redis: Redis) => Promise<Result>): Promise<Result | undefined> {
    const redis = new Redis(cluster.planOf(id).redis, { retryStrategy: () => null }).on('error', () => undefined);
    return send(redis)
      .catch(() => undefined)
      .finally(() => redis.disconnect());
  }

  /** Gives all keys the next generation as their content, and returns whether that was acknowledged. */
  async function writeNext(): Promise<boolean> {
    const value = Buffer.alloc(VALUE_BYTES, String(++generation));
    return (await ask('n1', (redis) => redis.multi(KEYS.map((key) => ['set', key, value])).exec())) !== undefined;
  }

  /** Reads each key with a request of its own. */
  async function generationsAt(id: string): Promise<readonly number[]> {
    const read = (redis: Redis): Promise<string[]> => Promise.all(KEYS.map((key) => redis.getrange(key, -1, -1)));
    return [...new Set(await cluster.until('all keys are readable', () => ask(id, read)))].map(Number);
  }

  function entryCounts(phase: (typeof PHASES)[number]): Promise<number[]> {
    return Promise.all(
      cluster.founders.map(async (id) => {
        const text = await (await fetch(`http://${cluster.planOf(id).http}/metrics`)).text();
        return Number(
          new RegExp(`^dcache_staged_entries_total\\{.*phase="${phase}".*\\} (\\d+)`, 'm').exec(text)?.[1] ?? 0,
        );
      }),
    );
  }

  /** Begins a transaction, and returns once a node has logged some entries of the phase. */
  async function writeUntil(
    phase: (typeof PHASES)[number],
  ): Promise<{ primary: string; written: Promise<boolean>; previous: readonly number[] }> {
    const previous = await generationsAt('n1');
    const before = await entryCounts(phase);
    const written = writeNext();
    const primary = await cluster.until(`the batch reaches its ${phase} phase`, async () => {
      const counts = await entryCounts(phase);
      return cluster.founders.find((_id, i) => (counts[i] ?? 0) > (before[i] ?? 0) + 2);
    });
    return { primary, written, previous };
  }

  async function restart(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => cluster.start(id)));
    await cluster.untilServing(...cluster.founders);
    await cluster.until('the cluster is redundant', async () => {
      const status = await cluster.status('n1');
      return status !== undefined && (shape.mode === 'raft' || isRedundant(status));
    });
  }

  test('a backup has all of it or nothing', async () => {
    const { written, previous } = await writeUntil('stage');
    const captured = await openCapture(
      { endpoints: cluster.endpoints.join(','), timeout: '10s' },
      { onProgress: () => undefined },
    );
    const values = stringsIn(captured);
    await captured.close();
    expect([previous, [generation]]).toContainEqual([...new Set(KEYS.map((key) => Number(values[key]?.[0])))]);
    expect(await written).toBe(true);
  });

  describe.each(PHASES)('in its %s phase', (phase) => {
    test.each(['a primary', 'all nodes'])('all or nothing remains after killing %s', async (victims) => {
      const { primary, written, previous } = await writeUntil(phase);
      const killed = victims === 'a primary' ? [primary] : cluster.founders;
      await Promise.all(killed.map((id) => cluster.node(id).kill()));
      const isCommitted = (await written) || phase === 'apply';
      await restart(killed);
      // A transaction whose outcome is unknown may still be running, so the keys are read in one transaction.
      const read = (redis: Redis): ReturnType<ReturnType<Redis['multi']>['exec']> =>
        redis.multi(KEYS.map((key) => ['getrange', key, -1, -1])).exec();
      const replies = await cluster.until('all keys are readable', async () => (await ask('n2', read)) ?? undefined);
      const found = [...new Set(replies.map(([, value]) => Number(value)))];
      expect(isCommitted ? [[generation]] : [previous, [generation]]).toContainEqual(found);
    });
  });
});
