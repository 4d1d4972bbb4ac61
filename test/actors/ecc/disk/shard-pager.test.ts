/** Tests parity on disk (I210 to I212) in virtual time, with shards of the real size and a cache of eight. */
import { describe, expect, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import type { ShardCache } from '../../../../src/core/replication/paging/shard-cache.js';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { applyAll, groupOf } from '../../../core/cluster/some-maps.js';
import { bytes } from '../partition/served-partition.js';
import { type Outcome, VirtualNodes } from '../virtual-nodes.js';
import { killAll, MAP, write } from './journaled-cluster.js';

const MIB = 1024 * 1024;
const PAGING = { cacheBytes: 2 * MIB, minShardBytes: MIB / 4, slotsPerFile: 8 };
/** They fill 20 MiB of each parity position. */
const COUNT = 5_000;
const keyOf = (i: number): Uint8Array => bytes(`large ${i}`);
const valueOf = (i: number): string => `${i} `.padEnd(12_000, `${i % 97}`);

interface Setup {
  /** The limit of n4 and n5, which hold only parity. */
  readonly parityLimitBytes?: number;
  readonly policy?: EvictionPolicy;
  readonly clusterVersion?: number;
  readonly diskBytes?: number;
}

async function start(setup: Setup = {}): Promise<VirtualNodes> {
  const { parityLimitBytes = 1024 * MIB, policy = 'noeviction', diskBytes = Infinity } = setup;
  const rules = (number: number): { maxBytes: number; policy: EvictionPolicy } => ({
    maxBytes: number > 3 ? parityLimitBytes : 1024 * MIB,
    policy,
  });
  const cluster = new VirtualNodes(5, rules, undefined, PAGING);
  cluster.persist = 'everysec';
  cluster.clusterVersion = setup.clusterVersion ?? cluster.clusterVersion;
  cluster.diskRules.minJournalBytes = 4 * MIB;
  cluster.diskRules.fileBytes = MIB;
  for (const number of [4, 5]) cluster.node(number).disk.capacityBytes = diskBytes;
  await cluster.updateMap(10, MAP);
  await cluster.scheduler.advance(500);
  return cluster;
}

/** Returns the distinct outcomes. */
async function writeKeys(cluster: VirtualNodes, count = COUNT, onStep = (): void => undefined): Promise<string[]> {
  const outcomes: Outcome[] = [];
  for (let from = 0; from < count; from += 100) {
    const requests = Array.from({ length: 100 }, (_, i) => write(valueOf(from + i), keyOf(from + i)));
    outcomes.push(...(await cluster.executeAll(requests, 5_000, onStep)));
  }
  await cluster.scheduler.advance(500);
  return [...new Set(outcomes.map((each) => (each instanceof DcacheError ? each.code : (each?.type ?? 'none'))))];
}

const cacheOf = (cluster: VirtualNodes, number = 4): ShardCache => cluster.node(number).side.restoredImages.shards;

/** Removes two data holders, and reads every 25th key from the parity. */
async function expectSurvival(cluster: VirtualNodes): Promise<void> {
  let { map } = cluster.node(3).side;
  for (const number of [1, 2]) {
    const { self: member } = cluster.node(number);
    cluster.kill(number);
    map = applyAll(map, [{ type: 'remove', group: 0, epoch: groupOf(map).epoch, member }]);
  }
  await cluster.updateMap(30, map);
  const picked = Array.from({ length: COUNT / 25 }, (_, i) => 25 * i);
  const requests = picked.map((i) => ({ type: 'get' as const, key: keyOf(i) }));
  const replies = await cluster.executeAll(requests, 5_000, () => undefined);
  const values = replies.map((reply) =>
    reply && 'value' in reply ? Buffer.from(reply.value as Uint8Array).toString() : reply,
  );
  expect(picked.filter((i, at) => values[at] !== valueOf(i))).toEqual([]);
}

describe('a node with a journal', () => {
  test('holds more parity than its limit has room for, and reads only ranges of it for degraded reads', async () => {
    const cluster = await start({ parityLimitBytes: 16 * MIB });
    expect(await writeKeys(cluster)).toEqual(['set']);
    expect(cacheOf(cluster).diskBytes).toBeGreaterThan(16 * MIB);
    expect(cacheOf(cluster).residentBytes).toBeLessThanOrEqual(PAGING.cacheBytes / 2);
    const { counts } = cluster.node(4).disk.shards;
    const before = counts.readBytes;
    await expectSurvival(cluster);
    expect(counts.readBytes - before).toBeLessThan((COUNT / 25) * 4 * 12_000);
  });

  test('keeps parity out of its images, and restarts without reading it', async () => {
    const cluster = await start();
    await writeKeys(cluster);
    await writeKeys(cluster, 1_000);
    const { values } = cluster.node(4);
    expect(cacheOf(cluster).slots.bytesOfImage(0)).toBeGreaterThan(12 * MIB);
    expect(values.images.get(0)!.length).toBeLessThan(6 * MIB);
    await killAll(cluster);
    await cluster.scheduler.advance(1_000);
    expect(cacheOf(cluster).diskBytes).toBeGreaterThan(16 * MIB);
    expect(cluster.node(4).disk.shards.counts.readBytes).toBeLessThan(8 * MIB);
    await expectSurvival(cluster);
  });

  test('owes and repairs the shards of a file that is missing at its start', async () => {
    const cluster = await start();
    await writeKeys(cluster);
    const { totalBytes } = cacheOf(cluster);
    cluster.node(4).values.parity.delete(cacheOf(cluster).files[0]!);
    await killAll(cluster);
    expect(cacheOf(cluster).totalBytes).toBeLessThan(totalBytes);
    await cluster.scheduler.advance(5_000);
    expect(cacheOf(cluster).totalBytes).toBe(totalBytes);
    await expectSurvival(cluster);
  });

  test('moves the shards out of a lost file, and writes to no file that has a second name', async () => {
    const cluster = await start();
    await writeKeys(cluster);
    const { side, disk, values } = cluster.node(4);
    const [lost, ...shared] = cacheOf(cluster).files;
    for (const file of shared) disk.shards.shared.add(file);
    const before = shared.map((file) => [...values.parity.get(file)!]);
    side.checkpoints!.pager.onFileLost(lost!);
    await cluster.scheduler.advance(500);
    expect(cacheOf(cluster).files).not.toContain(lost);
    expect(shared.every((file, i) => values.parity.get(file)!.every((slot, at) => slot === before[i]![at]))).toBe(true);
    await expectSurvival(cluster);
  });

  test('gives the disk space back after a flush', async () => {
    const cluster = await start();
    await writeKeys(cluster);
    for (const partition of [0, 1, 2]) await cluster.execute(partition + 1, { type: 'flush', partition });
    await cluster.scheduler.advance(5_000);
    expect([...cluster.node(4).values.parity.keys()]).toEqual([]);
  });

  test('writes no shard before cluster version 17, and then frees its memory without a transfer', async () => {
    const cluster = await start({ clusterVersion: 16 });
    await writeKeys(cluster);
    expect(cluster.node(4).values.parity.size).toBe(0);
    cluster.clusterVersion = 17;
    cluster.updateAll({ type: 'view', view: cluster.view() });
    await cluster.scheduler.advance(2_000);
    expect(cacheOf(cluster).residentBytes).toBeLessThanOrEqual(PAGING.cacheBytes / 2);
    expect(cluster.sent.has('transfer-segment')).toBe(false);
    await expectSurvival(cluster);
  });
});

describe('a disk that cannot keep up', () => {
  test('lets shards use free memory, and then makes writers wait within the limit', async () => {
    const cluster = await start({ parityLimitBytes: 20 * MIB });
    await writeKeys(cluster);
    const { side, disk, reports } = cluster.node(4);
    disk.shards.hangs = 'writes';
    let peakBytes = 0;
    let waitedMs = 0;
    const onStep = (): void => {
      peakBytes = Math.max(peakBytes, side.memory!.heldBytes);
      if (side.checkpoints!.room === 'behind' && (waitedMs += 10) >= 500) disk.shards.hangs = undefined;
    };
    expect(await writeKeys(cluster, COUNT, onStep)).toEqual(['set']);
    expect(waitedMs).toBeGreaterThanOrEqual(500);
    expect(peakBytes).toBeGreaterThan(4 * PAGING.cacheBytes);
    expect(peakBytes).toBeLessThanOrEqual(20 * MIB);
    expect(reports.some(({ leaving }) => leaving)).toBe(false);
  });

  test('makes its node leave once writers wait for writes that fail, until one succeeds', async () => {
    const cluster = await start({ parityLimitBytes: 16 * MIB });
    await writeKeys(cluster);
    const { side, disk } = cluster.node(4);
    disk.shards.failsWrites = true;
    for (let i = 0; i < COUNT && !side.checkpoints!.mustLeave; i += 100) {
      const requests = Array.from({ length: 100 }, (_, j) => write(valueOf(i + j), keyOf(i + j)));
      await cluster.executeAll(requests, 200, () => undefined);
    }
    const stateOf = ({ mustLeave, failure, room } = side.checkpoints!): unknown => [mustLeave, failure, room];
    expect(stateOf()).toEqual([true, 'EIO: i/o error', 'behind']);
    disk.shards.failsWrites = false;
    await cluster.scheduler.advance(2_000);
    expect(stateOf()).toEqual([false, undefined, 'ample']);
  });

  test('limits the parity to its size, whatever the memory', async () => {
    const cluster = await start({ parityLimitBytes: 16 * MIB, diskBytes: 48 * MIB });
    expect(await writeKeys(cluster)).toEqual(['set', 'STORE_FULL']);
    for (let i = 0; i < 1_000; i += 25)
      expect(await cluster.execute(1, write(valueOf(i), keyOf(i)), 100)).toMatchObject({ type: 'set' });
    expect(cluster.node(4).disk.peakBytes).toBeLessThan(48 * MIB);
  });
});

describe('without a journal', () => {
  test('parity returns to memory, and its files are removed', async () => {
    const cluster = await start();
    await writeKeys(cluster);
    cluster.persist = 'stop';
    await cluster.scheduler.advance(3_000);
    expect([cacheOf(cluster).diskBytes, cluster.node(4).values.parity.size]).toEqual([0, 0]);
    await expectSurvival(cluster);
  });

  test('parity that does not fit stays on disk under noeviction', async () => {
    const cluster = await start({ parityLimitBytes: 16 * MIB });
    await writeKeys(cluster);
    cluster.persist = 'stop';
    await cluster.scheduler.advance(3_000);
    expect(cluster.node(4).side.memory!.heldBytes).toBeLessThan(16 * MIB);
    await expectSurvival(cluster);
  });

  test('a cache evicts until its parity fits', async () => {
    const cluster = await start({ parityLimitBytes: 24 * MIB, policy: 'lru' });
    await writeKeys(cluster);
    cluster.persist = 'stop';
    await cluster.scheduler.advance(10_000);
    expect(cacheOf(cluster).diskBytes).toBe(0);
    expect(cacheOf(cluster).totalBytes).toBeGreaterThan(6 * MIB);
    expect(cluster.node(4).side.memory!.heldBytes).toBeLessThan(24 * MIB);
  });
});
