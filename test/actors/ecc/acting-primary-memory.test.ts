/**
 * Tests memory use while a data holder stays down: values that an acting primary has folded also expire and are evicted
 * there. Three nodes with RS(2,1) run real cores and stores in virtual time.
 */
import { afterEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import type { DataReport } from '../../../src/core/cluster/leases/heartbeat.js';
import { applyMapCommand } from '../../../src/core/cluster/map/apply-map-command.js';
import type { GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import { NO_LIMIT, type MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { ALWAYS, NO_EXPIRY, type KvRequest, type Lifetime } from '../../../src/protocol/requests.js';
import { applyAll, incarnationOf } from '../../core/cluster/some-maps.js';
import { VirtualNodes, type Outcome } from './virtual-nodes.js';
import { ACTING, keysOf, keysOfFailedNode, loseN2, MAP, replicaOf, tableOf, WITHOUT_N2 } from './without-n2.js';

const MIB = 1024 * 1024;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const del = (key: string): KvRequest => ({ type: 'delete', key: bytes(key), condition: ALWAYS });
const set = (key: string, size: number, lifetime: Lifetime = NO_EXPIRY): KvRequest => ({
  type: 'set',
  key: bytes(key),
  value: new Uint8Array(size).fill(key.length),
  lifetime,
  condition: ALWAYS,
  returnOld: false,
});

let cluster: VirtualNodes;
let rules: MemoryRules;

async function start(given: MemoryRules): Promise<void> {
  rules = given;
  cluster = new VirtualNodes(3, () => rules);
  await cluster.updateMap(5, MAP);
}

function expectWithinLimits(): void {
  for (const { side, isUp, self } of cluster.nodes) {
    if (isUp) expect(side.storeStats.bytes, `bytes of ${self.nodeId}`).toBeLessThanOrEqual(rules.maxBytes);
  }
}

/** Sends all requests at once, round-robin to the live nodes. */
function all(requests: readonly KvRequest[], ms = 6_000): Promise<Outcome[]> {
  return cluster.executeAll(requests, ms, expectWithinLimits);
}

const isApplied = (outcome: Outcome): boolean => !(outcome instanceof DcacheError) && outcome?.type === 'set';
const isRefused = (outcome: Outcome): boolean => outcome instanceof DcacheError && outcome.code === 'STORE_FULL';
const isHit = (outcome: Outcome): boolean =>
  !(outcome instanceof DcacheError) && outcome?.type === 'get' && outcome.value !== null;
const isMiss = (outcome: Outcome): boolean =>
  !(outcome instanceof DcacheError) && outcome?.type === 'get' && outcome.value === null;

/**
 * Restarts the node empty, and waits until it has resynced and is the primary again. If a primary has too little memory
 * to keep its log for the learner, it aborts the stream, and the Raft leader restarts the learner. A learner that runs
 * out of memory itself is taken out of its groups until its backoff ends (`mustStayOut`).
 */
async function rejoinN2(): Promise<void> {
  const member = incarnationOf(2, 2);
  let joining = applyAll(
    WITHOUT_N2,
    WITHOUT_N2.groups.map(({ id, epoch }) => ({ type: 'join', group: id, epoch, member, replaces: 0 }) as const),
  );
  await cluster.restartEmpty(2, 20, joining);
  await cluster.scheduler.advance(4_000);
  const reported = (): readonly (DataReport & { readonly by: GroupMember })[] =>
    [1, 3].flatMap((number) => {
      const { self, reports } = cluster.node(number);
      return reports.slice(-1).map((report) => ({ ...report, by: self }));
    });
  const isPaused = (): boolean => cluster.node(2).reports.at(-1)?.refillPaused === true;
  for (let index = 21; isPaused() || reported().some(({ brokenJoins }) => brokenJoins.length > 0); index++) {
    expect(index, 'the learner comes in sync').toBeLessThan(30);
    let broken = reported().flatMap(({ brokenJoins }) => brokenJoins);
    if (isPaused()) {
      await cluster.updateMap(index++, (joining = WITHOUT_N2));
      while (isPaused()) await cluster.scheduler.advance(1_000);
      broken = joining.groups.map(({ id }) => ({ group: id, joinIndex: 0 }));
    }
    joining = broken.reduce((map, { group, joinIndex }) => {
      const epoch = map.groups[group]?.epoch ?? 0;
      return applyMapCommand(map, { type: 'join', group, epoch, member, replaces: joinIndex }, index);
    }, joining);
    await cluster.updateMap(index, joining);
    await cluster.scheduler.advance(4_000);
  }
  const declarations = reported().flatMap(({ by, declarations: own }) =>
    own.map((declaration) => ({ ...declaration, by })),
  );
  const promote = joining.groups.map(({ id, epoch, joining: [learner] }) => {
    const own = declarations.filter(({ group }) => group === id);
    const joinIndex = learner?.joinIndex ?? 0;
    return { type: 'promote', group: id, epoch, member, joinIndex, declarations: own } as const;
  });
  await cluster.updateMap(30, applyAll(joining, promote));
  await cluster.scheduler.advance(200);
}

afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

describe('an expired value at an acting primary', () => {
  test('is missing immediately, and its memory is freed without any request', async () => {
    await start(NO_LIMIT);
    const keys = keysOf('short', 120);
    await all(keys.map((key) => set(key, 1_000, { type: 'ttl', ttlMs: 4_000 })));
    await all([set(keysOf('large', 1)[0] ?? '', 700_000, { type: 'ttl', ttlMs: 4_000 })]);
    await loseN2(cluster);
    const table = tableOf(cluster, ACTING);
    const parity = replicaOf(cluster, ACTING)?.parity;
    expect(table.droppedCount).toBeGreaterThan(3);
    expect(table.liveBytes).toBeGreaterThan(800_000);
    await cluster.scheduler.advance(4_100);
    expect((await all(keys.slice(0, 10).map(get))).every(isMiss)).toBe(true);
    await cluster.scheduler.advance(15_000);
    expect(table.liveBytes).toBe(0);
    expect(parity?.heldBytes).toBe(0);
  });
});

describe('a full cluster without one of its nodes', () => {
  test.each(['lru', 'ttl'] as const)('always accepts writes with %s, and returns their values', async (policy) => {
    await start({ maxBytes: 12 * MIB, policy });
    const lifetime: Lifetime = policy === 'ttl' ? { type: 'ttl', ttlMs: 3_600_000 } : NO_EXPIRY;
    for (let round = 0; round < 40; round++) {
      const outcomes = await all(Array.from({ length: 60 }, (_, i) => set(`before ${round} ${i}`, 4_000, lifetime)));
      expect(outcomes.filter((outcome) => !isApplied(outcome)).map(String)).toEqual([]);
    }
    await loseN2(cluster);
    // Only the dead node's keys are written, with more data than the acting primary can hold.
    const keys = keysOfFailedNode('after');
    let hits = 0;
    for (let round = 0; round < 60; round++) {
      const written = Array.from({ length: 60 }, () => keys.next().value);
      const outcomes = await all(written.map((key) => set(key, 4_000, lifetime)));
      expect(outcomes.filter((outcome) => !isApplied(outcome)).map(String), `round ${round}`).toEqual([]);
      hits += (await all(written.slice(0, 20).map(get))).filter(isHit).length;
    }
    // The newest writes are not evicted first.
    expect(hits).toBeGreaterThan(20 * 60 * 0.95);
  });

  test.each([
    { policy: 'lru', positions: 'data', owner: 2 },
    { policy: 'ttl', positions: 'data', owner: 2 },
    { policy: 'lru', positions: 'parity and data', owner: 1 },
  ] as const)(
    'evicts with $policy until the $positions positions that have outgrown the absent node fit on it',
    async ({ policy, owner }) => {
      await start({ maxBytes: 24 * MIB, policy });
      await loseN2(cluster);
      const lifetime: Lifetime = policy === 'ttl' ? { type: 'ttl', ttlMs: 3_600_000 } : NO_EXPIRY;
      // Each survivor fills up with one partition, of which n2 is a member.
      const isHot = (key: string): boolean => {
        const { group, position } = partitionOfSlot(slotOf(bytes(key)), 3, 2);
        const { holders = [] } = MAP.groups[group] ?? {};
        if (owner === 2) return holders[position] === 'n2';
        return holders[2] === 'n2' ? holders[position] === 'n3' : holders[position] === 'n2' && holders[2] === 'n1';
      };
      const keys = Array.from({ length: 18_000 }, (_, i) => `key ${i}`).filter(isHot);
      const inBatches = async (requestOf: (key: string) => KvRequest): Promise<Outcome[]> => {
        const outcomes: Outcome[] = [];
        for (let at = 0; at < keys.length; at += 60)
          outcomes.push(...(await all(keys.slice(at, at + 60).map(requestOf))));
        return outcomes;
      };
      expect((await inBatches((key) => set(key, 8_000, lifetime))).every(isApplied)).toBe(true);
      expect((await inBatches(get)).filter(isHit).length * 8_000).toBeGreaterThan(rules.maxBytes);
      await rejoinN2();
      expect(cluster.node(2).side.notReady).toBeUndefined();
      const reads = await inBatches(get);
      expect(reads.every((outcome) => isHit(outcome) || isMiss(outcome))).toBe(true);
      expect(reads.filter(isHit).length * 8_000).toBeGreaterThan(0.45 * rules.maxBytes);
    },
  );

  test('evicts nothing for a node that returns with a limit far below its share', async () => {
    await start({ maxBytes: 64 * MIB, policy: 'lru' });
    const keys = Array.from({ length: 600 }, (_, i) => `key ${i}`);
    for (let at = 0; at < keys.length; at += 20) await all(keys.slice(at, at + 20).map((key) => set(key, 100_000)));
    await loseN2(cluster);
    const member = incarnationOf(2, 2);
    const joins = WITHOUT_N2.groups.map(
      ({ id, epoch }) => ({ type: 'join', group: id, epoch, member, replaces: 0 }) as const,
    );
    const countKeys = (): number => cluster.node(1).side.storeStats.keys + cluster.node(3).side.storeStats.keys;
    const before = countKeys();
    rules = { maxBytes: 8 * MIB, policy: 'lru' };
    await cluster.restartEmpty(2, 20, applyAll(WITHOUT_N2, joins));
    await cluster.scheduler.advance(4_000);
    expect(cluster.node(2).reports.some(({ refillPaused }) => refillPaused)).toBe(true);
    expect(countKeys()).toBe(before);
  });

  test('refuses writes without a policy, serves reads and deletes, and accepts writes again after deletes', async () => {
    await start({ maxBytes: 12 * MIB, policy: 'noeviction' });
    await loseN2(cluster);
    const keys = keysOfFailedNode('after');
    const taken: string[] = [];
    for (;;) {
      const written = Array.from({ length: 12 }, () => keys.next().value);
      const outcomes = await all(written.map((key) => set(key, 4_000)));
      expect(outcomes.every((outcome) => isApplied(outcome) || isRefused(outcome))).toBe(true);
      taken.push(...written.filter((_, i) => isApplied(outcomes[i])));
      if (!outcomes.some(isApplied)) break;
    }
    expect((await all(taken.slice(0, 40).map(get))).every(isHit)).toBe(true);
    const deleted = taken.filter((_, i) => i % 2 === 0);
    expect(await all(deleted.map(del), 60_000)).toEqual(deleted.map(() => ({ type: 'delete', deleted: true })));
    await cluster.scheduler.advance(5_000);
    const again = Array.from({ length: Math.floor(deleted.length / 2) }, () => keys.next().value);
    const outcomes = await all(
      again.map((key) => set(key, 4_000)),
      20_000,
    );
    expect(outcomes.filter((outcome) => !isApplied(outcome)).map(String)).toEqual([]);
    expect((await all(again.map(get))).every(isHit)).toBe(true);
  });

  test('evicts nothing for degraded reads, for cached segments or for the resync', async () => {
    await start({ maxBytes: 32 * MIB, policy: 'lru' });
    const keys = Array.from({ length: 6_000 }, (_, i) => `key ${i}`);
    const inBatches = async (requestOf: (key: string) => KvRequest): Promise<Outcome[]> => {
      const outcomes: Outcome[] = [];
      for (let at = 0; at < keys.length; at += 200)
        outcomes.push(...(await all(keys.slice(at, at + 200).map(requestOf))));
      return outcomes;
    };
    const countHits = async (): Promise<number> => (await inBatches(get)).filter(isHit).length;
    await inBatches((key) => set(key, 10_000));
    // Stripe compaction begins up to six seconds after the last write, and may evict a segment for its moves.
    await cluster.scheduler.advance(10_000);
    const held = await countHits();
    expect(held).toBeLessThan(keys.length);
    await loseN2(cluster);
    expect([await countHits(), await countHits()]).toEqual([held, held]);
    await rejoinN2();
    expect(await countHits()).toBe(held);
  });

  test.each([7, 8, 37])(
    'never returns an evicted or stale value, whichever node is primary (seed %i)',
    async (seed) => {
      await start({ maxBytes: 12 * MIB, policy: 'lru' });
      const prng = new Prng(seed);
      const generator = keysOfFailedNode('any');
      const keys = Array.from({ length: 500 }, (_, i) => (i % 4 === 0 ? generator.next().value : `other ${i}`));
      /** The length of the last written value by key, or undefined if the key was removed. */
      const lengths = new Map<string, number>();
      const seen = { hits: 0, evictions: 0 };
      const play = async (rounds: number): Promise<void> => {
        for (let round = 0; round < rounds; round++) {
          const first = prng.below(keys.length);
          const chosen = Array.from({ length: 60 }, (_, i) => keys[(first + i) % keys.length] ?? '');
          const [written, read, deleted] = [chosen.slice(0, 30), chosen.slice(10, 55), chosen.slice(55)];
          const sizes = written.map(() => (prng.chance(1, 6) ? 100_000 : 8_000) + prng.below(1_000));
          const sets = await all(written.map((key, i) => set(key, sizes[i] ?? 0)));
          expect(sets.filter((outcome) => !isApplied(outcome)).map(String)).toEqual([]);
          for (const [i, key] of written.entries()) lengths.set(key, sizes[i] ?? 0);
          for (const [i, got] of (await all(read.map(get))).entries()) {
            const key = read[i] ?? '';
            if (got === undefined || got instanceof DcacheError || got.type !== 'get') throw new Error('no answer');
            if (got.value !== null) expect(got.value.length, key).toBe(lengths.get(key));
            seen[got.value === null ? 'evictions' : 'hits'] += lengths.has(key) ? 1 : 0;
            if (got.value === null) lengths.delete(key);
          }
          for (const [i, gone] of (await all(deleted.map(del))).entries()) {
            const key = deleted[i] ?? '';
            if (gone === undefined || gone instanceof DcacheError || gone.type !== 'delete')
              throw new Error('no answer');
            // A key that was found missing cannot be deleted.
            if (gone.deleted) expect(lengths.has(key), key).toBe(true);
            lengths.delete(key);
          }
        }
      };
      await play(12);
      await loseN2(cluster);
      const before = { ...seen };
      await play(25);
      expect(seen.evictions).toBeGreaterThan(before.evictions + 20);
      expect(seen.hits).toBeGreaterThan(before.hits + 200);
      await rejoinN2();
      expect(cluster.node(2).side.storeStats.keys).toBeGreaterThan(0);
      await play(6);
    },
  );
});
