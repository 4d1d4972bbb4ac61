/** Tests nodes whose disks are smaller or slower than their writers need (I171, I172), in virtual time. */
import { describe, expect, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import type { Persist } from '../../../../src/core/cluster/membership/members.js';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { ALWAYS } from '../../../../src/protocol/requests.js';
import { bytes } from '../partition/served-partition.js';
import { type Outcome, VirtualNodes } from '../virtual-nodes.js';
import { clusterWith, fill, KEY, killAll, MAP, valueOf, versionOf, write } from './journaled-cluster.js';

const MIB = 1024 * 1024;
const VALUE = 'v'.repeat(12_000);

async function withDisks(capacityBytes: number, persist: Persist, policy: EvictionPolicy): Promise<VirtualNodes> {
  const cluster = new VirtualNodes(5, () => ({ maxBytes: 1024 * MIB, policy }));
  cluster.persist = persist;
  for (const { disk } of cluster.nodes) disk.capacityBytes = capacityBytes;
  await cluster.updateMap(10, MAP);
  await cluster.scheduler.advance(500);
  return cluster;
}

/** Writes these many keys of all partitions, a hundred at a time. */
async function writeKeys(cluster: VirtualNodes, count: number, distinct = count): Promise<readonly Outcome[]> {
  const outcomes: Outcome[] = [];
  for (let from = 0; from < count; from += 100) {
    const requests = Array.from({ length: 100 }, (_, i) => write(VALUE, bytes(`large ${(from + i) % distinct}`)));
    outcomes.push(...(await cluster.executeAll(requests, 5_000, () => undefined)));
  }
  return outcomes;
}

const codesOf = (outcomes: readonly Outcome[]): readonly string[] => [
  ...new Set(outcomes.map((outcome) => (outcome instanceof DcacheError ? outcome.code : (outcome?.type ?? 'none')))),
];
const hasAskedToLeave = ({ nodes }: VirtualNodes): boolean =>
  nodes.some(({ reports }) => reports.some(({ leaving }) => leaving));

describe('a small disk', () => {
  test('limits what a node accepts, and keeps all of that through a crash', async () => {
    const cluster = await withDisks(16 * MIB, 'everysec', 'noeviction');
    const outcomes = await writeKeys(cluster, 2_000);
    expect(codesOf(outcomes)).toEqual(['set', 'STORE_FULL']);
    expect(hasAskedToLeave(cluster)).toBe(false);
    await killAll(cluster);
    const last = outcomes.findLastIndex((outcome) => versionOf(outcome) > 0);
    expect(last).toBeGreaterThan(500);
    for (const i of [0, last]) expect(await valueOf(cluster, bytes(`large ${i}`))).toBe(VALUE);
  });

  test('makes an evicting cache evict, whose journal never fills it', async () => {
    const cluster = await withDisks(16 * MIB, 'everysec', 'lru');
    expect(codesOf(await writeKeys(cluster, 2_500))).toEqual(['set']);
    expect(hasAskedToLeave(cluster)).toBe(false);
    for (const { disk } of cluster.nodes) expect(disk.peakBytes).toBeLessThan(16 * MIB);
  });

  test('limits a node that saves only at a stop to what its images can take', async () => {
    const cluster = await withDisks(8 * MIB, 'stop', 'noeviction');
    expect(codesOf(await writeKeys(cluster, 2_500))).toEqual(['set', 'STORE_FULL']);
    for (const { side } of cluster.nodes) expect(side.unsavedBytes).toBeLessThan(8 * MIB);
  });

  test('makes writes wait for an image that is late, instead of filling up', async () => {
    const cluster = await withDisks(16 * MIB, 'everysec', 'noeviction');
    const { disk, side } = cluster.node(4);
    disk.hungImages.add(0);
    for (let i = 0; i < 30 && side.checkpoints?.room === 'ample'; i++) await writeKeys(cluster, 100);
    expect(await cluster.execute(1, write('waits'), 1_000)).toBeUndefined();
    disk.hungImages.clear();
    await cluster.scheduler.advance(2_000);
    expect([await valueOf(cluster), hasAskedToLeave(cluster)]).toEqual(['waits', false]);
  });

  test('without space for a first image says so, and blocks no writes', async () => {
    const cluster = await withDisks(Infinity, 'off', 'noeviction');
    await writeKeys(cluster, 600);
    const { disk, side } = cluster.node(4);
    disk.capacityBytes = MIB;
    cluster.persist = 'everysec';
    await cluster.scheduler.advance(2_000);
    expect(side.checkpoints).toMatchObject({ lacksRoom: true, unsavedGroups: 1 });
    const removal = { type: 'delete', key: bytes('large 0'), condition: ALWAYS } as const;
    expect(await cluster.execute(1, removal)).toMatchObject({ deleted: true });
  });

  test('that shrinks evicts nothing, refuses writes but not removals, and recovers once those have made room', async () => {
    const cluster = await withDisks(64 * MIB, 'everysec', 'lru');
    await writeKeys(cluster, 1_500);
    await cluster.execute(1, write('old'));
    const { disk, values } = cluster.node(4);
    disk.capacityBytes = values.bytes + MIB;
    await cluster.scheduler.advance(3_000);
    disk.capacityBytes = values.bytes + MIB;
    await cluster.scheduler.advance(3_000);
    expect(await cluster.execute(1, write('refused'))).toMatchObject({ code: 'DISK_FULL' });
    expect(await valueOf(cluster, bytes('large 0'))).toBe(VALUE);
    expect(await cluster.execute(1, { type: 'delete', key: KEY, condition: ALWAYS })).toMatchObject({ deleted: true });
    for (const partition of [0, 1, 2]) await cluster.execute(1, { type: 'flush', partition });
    await cluster.scheduler.advance(5_000);
    expect(await cluster.execute(1, write('new'))).toMatchObject({ applied: true });
    expect(hasAskedToLeave(cluster)).toBe(false);
  });
});

test('a disk that is slower than the writers slows them, and looks neither hung nor like a broken link', async () => {
  const cluster = await clusterWith('everysec');
  cluster.flushedBytesPerMs = 1_500;
  const startedAtMs = cluster.scheduler.nowMs();
  const requests = Array.from({ length: 450 }, (_, i) => write(VALUE, bytes(`large ${i}`)));
  expect(codesOf(await cluster.executeAll(requests, 5_000, () => undefined))).toEqual(['set']);
  await fill(cluster, 'a');
  expect(cluster.scheduler.nowMs() - startedAtMs).toBeGreaterThan(2_500);
  const ages = cluster.nodes.flatMap(({ reports }) => reports.flatMap(({ unacknowledged }) => unacknowledged));
  expect(Math.max(...ages.map(({ ageMs }) => ageMs))).toBeLessThan(600);
  expect(hasAskedToLeave(cluster)).toBe(false);
});
