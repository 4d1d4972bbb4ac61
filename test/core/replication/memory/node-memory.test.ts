import { expect, test, vi } from 'vitest';
import { FEATURE_VERSIONS, featuresOf, MIN_CLUSTER_VERSION } from '../../../../src/base/features.js';
import type { MemoryUser } from '../../../../src/core/replication/memory/held-memory.js';
import { NodeMemory } from '../../../../src/core/replication/memory/node-memory.js';
import { MemorySumsCache } from '../../../../src/core/replication/resync/memory-sums-cache.js';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { MAX_SEGMENTS, SegmentLayout, STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';

const MIB = 1024 * 1024;

/** Creates a full node that leads nothing which it could evict, and holds parity of these sizes for three groups. */
function full(policy: EvictionPolicy, ...parityMib: readonly number[]): NodeMemory {
  const memory = new NodeMemory(
    new SlabPool(),
    { maxBytes: 32 * MIB, policy },
    { k: 2, m: 1, layout: STANDARD_LAYOUT },
  );
  for (const mib of parityMib) memory.join(user(mib * MIB));
  memory.onReclaim(false);
  return memory;
}

// Parity is allocated from the pool. Without parity, the test allocates the same amount separately.
const user = (bytes: number): MemoryUser => ({
  sums: new MemorySumsCache(() => ({ heldBytes: bytes, reservedBytes: 0 })),
  parityBytes: bytes,
});

test.each(['lru', 'ttl'] as const)(
  'with %s, a full node asks the primaries with the most parity on it to evict, and the others wait',
  (policy) => {
    const memory = full(policy, 20, 11, 1);
    expect(memory.pressure).toBe('full');
    expect(memory.help.pressureFor(20 * MIB, true)).toBe('full');
    expect(memory.help.pressureFor(11 * MIB, true)).toBe('full');
    expect(memory.help.pressureFor(MIB, true)).toBe('relieving');
    // Their evictions would not free a shard.
    expect(memory.help.pressureFor(20 * MIB, false)).toBe('relieving');
  },
);

test('a full node notifies all primaries when those that it asked do not free memory', () => {
  const memory = full('lru', 31, 1);
  memory.help.onReclaimRequested(true);
  expect(memory.help.pressureFor(MIB, false)).toBe('relieving');
  memory.help.onReclaimRequested(false);
  expect(memory.help.pressureFor(MIB, false)).toBe('full');
  memory.onShortageEnded();
  memory.onReclaim(false);
  expect(memory.help.pressureFor(MIB, false)).toBe('relieving');
});

test('without an eviction policy, a full node refuses writes of all primaries', () => {
  expect(full('noeviction', 31, 1).help.pressureFor(MIB, false)).toBe('full');
});

test('with lru, a node that is low on memory asks primaries with much older values than its own to evict', () => {
  const reported = (policy: EvictionPolicy, coldestAt: number): string => {
    const memory = full(policy, 20, 11, 1);
    memory.onReclaim(true);
    memory.pool.openings = 1_000;
    memory.help.evictedAt = 500;
    return memory.help.pressureFor(MIB, false, coldestAt);
  };
  expect(reported('lru', 100)).toBe('full');
  expect(reported('lru', 450)).toBe('relieving');
  expect(reported('noeviction', 100)).toBe('relieving');
});

test('a reset to a limit that is too low for the shard positions leaves memory for values', () => {
  const rules = { maxBytes: Infinity, policy: 'lru' as const, ceilingBytes: Infinity };
  const shape = { k: 2, m: 1, layout: STANDARD_LAYOUT, shardCounts: { data: 8, parity: 4 } };
  const memory = new NodeMemory(new SlabPool(), rules, shape);
  rules.maxBytes = 16 * MIB;
  memory.applyLimit();
  memory.join(user(4 * MIB));
  expect(memory.isShort).toBe(false);
});

test('an empty node with many partitions goes by a lowered limit at once', () => {
  const layout = new SegmentLayout([
    { count: 400, bytes: 4 * 1024 },
    { count: MAX_SEGMENTS, bytes: 16 * 1024 },
  ]);
  const shape = { k: 6, m: 2, layout, shardCounts: { data: 6, parity: 2, partitions: 18 } };
  const rules = { maxBytes: 32 * MIB, policy: 'lru' as const, ceilingBytes: Infinity };
  const memory = new NodeMemory(new SlabPool(), rules, shape);
  rules.maxBytes = 2.25 * MIB;
  expect(memory.applyLimit()).toBe('lowered');
  expect(memory.limitBytes).toBe(rules.maxBytes);
});

test.each([32, 34, 36, 40].map((bits) => 2 ** bits + MIB))(
  'a limit of %i bytes is accounted for exactly',
  (maxBytes) => {
    const shape = { k: 3, m: 2, layout: STANDARD_LAYOUT, shardCounts: { data: 12, parity: 8 } };
    const memory = new NodeMemory(new SlabPool(), { maxBytes, policy: 'noeviction' }, shape);
    const { reserveBytes, slackBytes } = memory;
    expect(slackBytes).toBe(Math.floor(32 * MIB + (maxBytes - reserveBytes) / 25));
    const heldBytes = maxBytes - reserveBytes - slackBytes;
    memory.join(user(heldBytes));
    expect(memory).toMatchObject({ heldBytes, freeBytes: slackBytes, pressure: 'none', exceedsLimit: false });
    expect(memory.grantableBytes(slackBytes, 0)).toBe(slackBytes);
    // A request that does not fit leaves the slack to other partitions.
    expect(memory.grantableBytes(slackBytes + 1, 0)).toBe(Math.floor(memory.defaultGrantBytes));
    memory.onShortageEnded();
    memory.join(user(1));
    expect(memory).toMatchObject({ missingBytes: 1, pressure: 'relieving' });
  },
);

test('a large node that evicts nothing can be 90% full', () => {
  const shape = { k: 3, m: 2, layout: STANDARD_LAYOUT, shardCounts: { data: 12, parity: 8 } };
  const memory = new NodeMemory(new SlabPool(), { maxBytes: 5_000 * MIB, policy: 'noeviction' }, shape);
  expect(memory.capacityBytes).toBeGreaterThan(0.94 * 5_000 * MIB);
});

test('a large node that evicts lets data take 95% of its limit, and shrinks its grants as it fills', () => {
  const shape = { k: 3, m: 2, layout: STANDARD_LAYOUT, shardCounts: { data: 12, parity: 8 } };
  const memory = new NodeMemory(new SlabPool(), { maxBytes: 2_000 * MIB, policy: 'lru' }, shape);
  expect(memory.capacityBytes).toBeGreaterThan(1_900 * MIB);
  memory.adjustGrants();
  expect(memory.usualGrantBytes).toBe(4 * memory.defaultGrantBytes);
  memory.join(user(1_900 * MIB));
  expect([memory.adjustGrants(), memory.adjustGrants()]).toEqual([true, false]);
  expect(memory).toMatchObject({ usualGrantBytes: memory.defaultGrantBytes, pressure: 'none' });
});

/** Creates a node with a limit of 1,000 MiB and one partition. */
function withRecords(liveMib: number, deadMib: number, policy: EvictionPolicy = 'noeviction'): NodeMemory {
  const memory = new NodeMemory(
    new SlabPool(),
    { maxBytes: 1_000 * MIB, policy },
    { k: 3, m: 2, layout: STANDARD_LAYOUT },
  );
  const [liveBytes, writtenBytes] = [liveMib * MIB, (liveMib + deadMib) * MIB];
  const sums = new MemorySumsCache(() => ({ heldBytes: writtenBytes, reservedBytes: 0, liveBytes, writtenBytes }));
  memory.join({ sums, parityBytes: 0 });
  return memory;
}

/** Creates a node that is short of this share of its slack. */
function shortOf(share: number, policy: EvictionPolicy = 'lru'): NodeMemory {
  const { largestWriteBytes, slackBytes } = withRecords(0, 0, policy);
  const memory = withRecords((largestWriteBytes + share * slackBytes) / MIB, 0, policy);
  memory.features = featuresOf(FEATURE_VERSIONS.lentSlack);
  return memory;
}

test('I213: a node that evicts lends half of its slack to growing writes', () => {
  const states = [0.1, 0.45, 0.55].map((share) => shortOf(share));
  expect(states.map(({ isShort }) => isShort)).toEqual([true, true, true]);
  expect(states.map(({ lendsSlack }) => lendsSlack)).toEqual([true, true, false]);
  expect([shortOf(0.1, 'ttl').lendsSlack, shortOf(0.1, 'noeviction').lendsSlack]).toEqual([true, false]);
});

test('I213: a node lends nothing while a larger write waits, during a reshape, or while its peers may not understand it', () => {
  const [awaited, reshaping, upgrading] = [shortOf(0.1), shortOf(0.1), shortOf(0.1)];
  reshaping.duplicateBytes = () => 0;
  awaited.recordDemand(awaited.slackBytes);
  upgrading.features = featuresOf(MIN_CLUSTER_VERSION);
  expect([awaited, reshaping, upgrading].map(({ lendsSlack }) => lendsSlack)).toEqual([false, false, false]);
});

test('a grant for a large value covers the next ones too, until the second watermark', () => {
  const memory = shortOf(0.1);
  const aheadBytes = memory.grantableBytes(2 * MIB, 0) - 2 * MIB;
  expect(aheadBytes).toBeGreaterThan(2 * memory.usualGrantBytes);
  const grantAt = (nowMs: number): number => {
    memory.largeWrites.step(nowMs);
    return memory.grantableBytes(0, 0);
  };
  expect([0, 999, 1_000].map(grantAt)).toEqual([aheadBytes, aheadBytes, Math.floor(memory.usualGrantBytes)]);
  expect(shortOf(0.6).grantableBytes(2 * MIB, 0)).toBe(2 * MIB);
  expect(shortOf(0.1, 'ttl').grantableBytes(2 * MIB, 0)).toBe(2 * MIB);
  expect(shortOf(0.1).grantableBytes(1_000, 0)).toBe(Math.floor(shortOf(0.1).usualGrantBytes));
});

test('I151: dead records take free memory and most of the slack, and cleaning begins before a shortage', () => {
  const stateWith = (deadMib: number): unknown => {
    const { hasRoomForDead, isShort } = withRecords(600, deadMib);
    return { hasRoomForDead, isShort };
  };
  expect(stateWith(352)).toEqual({ hasRoomForDead: true, isShort: false });
  expect(stateWith(362)).toEqual({ hasRoomForDead: false, isShort: false });
  expect(stateWith(377)).toEqual({ hasRoomForDead: false, isShort: true });
});

test.each(['noeviction', 'lru', 'ttl'] as const)('I151: with %s, live records borrow no slack', (policy) => {
  const { largestWriteBytes } = withRecords(0, 0, policy);
  expect(withRecords(largestWriteBytes / MIB - 9, 10, policy).isShort).toBe(true);
});

test('I151: dead records leave headroom, and space for a backlog', () => {
  const memory = withRecords(600, 352);
  expect(memory.hasHeadroom).toBe(true);
  expect(memory.hasCacheSpace('backlog', memory.backlogs.limitBytes / 2)).toBe(true);
  expect(memory.mostPlaces(5)).toBe(withRecords(600, 80).mostPlaces(5));
});

test('a reshape to a wider code frees none of the reserve that its cancellation needs again', () => {
  const shape = { k: 1, m: 0, layout: STANDARD_LAYOUT };
  const memory = new NodeMemory(new SlabPool(), { maxBytes: 4 * MIB, policy: 'noeviction' }, shape);
  const { reserveBytes } = memory;
  memory.onPositions({ data: 1, parity: 0 }, { k: 2, m: 0 }, 1);
  expect(memory.reserveBytes).toBeGreaterThanOrEqual(reserveBytes);
});

test('a limit that applies when near starts at half of it, and ends at a third', () => {
  const memory = new NodeMemory(
    new SlabPool(),
    { maxBytes: 6_000 * MIB, policy: 'noeviction', appliesWhenNear: true },
    { k: 2, m: 1, layout: STANDARD_LAYOUT },
  );
  const isLimitedAt = (mib: number): boolean => {
    vi.spyOn(memory, 'heldBytes', 'get').mockReturnValue(mib * MIB);
    memory.applyLimit();
    return memory.isLimited;
  };
  expect([0, 2_900, 3_100, 2_100, 1_900].map(isLimitedAt)).toEqual([false, false, true, true, false]);
});
