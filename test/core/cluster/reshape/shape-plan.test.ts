/** Tests the plan of a reshape, together with the memory model that it is used with. */
import { describe, expect, test } from 'vitest';
import type { DataReport, ParityDisk } from '../../../../src/core/cluster/leases/heartbeat.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { type PlannedReshape, planReshape } from '../../../../src/core/cluster/reshape/shape-plan.js';
import {
  defaultGrantBytes,
  reserveBytes,
  slackBytes,
  unitBytes,
} from '../../../../src/core/replication/memory/memory-reserve.js';
import { reshapeMemory } from '../../../../src/core/replication/memory/reshape-memory.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { LARGE_DISK } from '../placement/model-cluster.js';
import { applyAll, newMap, node, nodes } from '../some-maps.js';
import { observe } from '../some-observations.js';
import { migrated, reshaping } from './some-reshapes.js';

const MIB = 1024 ** 2;
const SMALL = newMap(2, 1, 4);

interface Cluster {
  readonly map?: ClusterMap;
  readonly count?: number;
  /** The size of each shard position. */
  readonly positionMib?: number;
  readonly limitMib?: number;
  /** Whether writes have filled every node. */
  readonly isFull?: boolean;
  /** The limit to which that of the full nodes has been raised since. */
  readonly raisedMib?: number;
  readonly parityDisk?: ParityDisk;
  readonly zones?: number;
  readonly down?: number;
  readonly observed?: Partial<Observations>;
}

function plan(request: Partial<Parameters<typeof planReshape>[2]>, cluster: Cluster = {}): PlannedReshape {
  const { map = SMALL, count = 5, positionMib = 10, limitMib, isFull = false, zones, down } = cluster;
  const reportOf = (number: number): Partial<DataReport> => {
    const held = map.groups.filter(({ holders }) => holders.includes(node(number)));
    const loads = held.map(({ id }) => ({ group: id, bytes: positionMib * MIB, processor: 0 }));
    if (limitMib === undefined) return { loads };
    const freeMib = isFull ? 0 : limitMib - held.length * (positionMib + 2);
    const { raisedMib = limitMib } = cluster;
    return { loads, limitBytes: raisedMib * MIB, freeBytes: (freeMib + raisedMib - limitMib) * MIB };
  };
  const changes = nodes(count).map((_, i) => {
    const report = {
      ...reportOf(i + 1),
      parityDisk: cluster.parityDisk,
      zone: zones === undefined ? '' : `zone-${i % zones}`,
    };
    return [i + 1, { report, heardMsAgo: i + 1 === down ? 10_000 : 50 }] as const;
  });
  const observed = observe(map, count, Object.fromEntries(changes), {
    members: nodes(count),
    groupsPerNode: 4,
    ...cluster.observed,
  });
  const defaults = { cancel: false, dryRun: true, minReplicas: 0 };
  return planReshape(map, observed, { ...defaults, ...request }, reshapeMemory(STANDARD_LAYOUT));
}

describe('a plan', () => {
  test('places the groups as in a new cluster, and its command begins the reshape', () => {
    const { plan: planned, command } = plan({ k: 3, m: 2 });
    expect(planned).toMatchObject({
      action: 'begin',
      from: { k: 2, m: 1, groups: 12 },
      to: { k: 3, m: 2, groups: 20 },
    });
    const holders = applyAll(SMALL, command ? [command] : []).reshape?.to.holders;
    expect(holders).toEqual(newMap(3, 2, 4).groups.map((group) => group.holders));
  });

  test('forecasts the memory of both codes, and a peak of about one old and one new group more', () => {
    const { nodes: all, movedBytes, peakBytes } = plan({ k: 3, m: 2 }).plan;
    expect(movedBytes / MIB).toBeCloseTo(240);
    expect(all.map(({ beforeBytes }) => Math.round(beforeBytes / MIB))).toEqual([120, 120, 120, 0, 0]);
    expect(all.map(({ afterBytes }) => Math.round(afterBytes / MIB))).toEqual([80, 80, 80, 80, 80]);
    expect(peakBytes / MIB).toBeGreaterThan(400);
    expect(peakBytes / MIB).toBeLessThan(400 + 30 + 20);
  });

  test('keeps the numbers that are omitted', () => {
    expect(plan({ k: 4 }).plan.to).toEqual({ k: 4, m: 1, groups: 20 });
    expect(plan({}).plan.to).toEqual({ k: 2, m: 1, groups: 20 });
  });

  test('has nothing to do for the present shape, or for a cancellation without a reshape', () => {
    for (const planned of [plan({}, { count: 3 }), plan({ cancel: true })]) {
      expect(planned).toEqual({ plan: expect.objectContaining({ action: 'none' }) as unknown });
      expect(planned.plan.refusal).toBeUndefined();
    }
  });

  test('has fewer groups under a small memory limit', () => {
    expect(plan({ k: 3, m: 2 }, { limitMib: 100, positionMib: 1 }).plan.to.groups).toBe(6);
  });

  test('suggests a limit that suffices, although a higher limit may mean more groups', () => {
    for (let limitMib = 40; limitMib <= 200; limitMib += 4) {
      const cluster = { map: newMap(2, 1), count: 4, limitMib, positionMib: limitMib / 4 };
      const [, raisedMib] = /maxmemory (\d+)mb/.exec(plan({ k: 3 }, cluster).plan.refusal?.message ?? '') ?? [];
      const raised = plan({ k: 3 }, { ...cluster, raisedMib: Number(raisedMib) });
      expect([raisedMib !== undefined, raised.plan.refusal], `${limitMib} MiB`).toEqual([true, undefined]);
    }
  });

  test('lets a full cache change to a cheaper code, but not to a costlier one', () => {
    const full = { limitMib: 2_048, positionMib: 88, isFull: true };
    expect(plan({ k: 4, m: 1 }, { ...full, map: newMap(3, 2, 4) }).plan.refusal).toBeUndefined();
    expect(plan({ k: 3, m: 2 }, { ...full, map: newMap(4, 1, 4) }).plan.refusal?.code).toBe('STORE_FULL');
  });

  test('counts the cache and the small shards of parity on disk, also on nodes that have none yet', () => {
    const { nodes: all } = plan({ k: 3, m: 2 }, { positionMib: 100, parityDisk: LARGE_DISK }).plan;
    expect(all.map(({ beforeBytes }) => Math.round(beforeBytes / MIB))).toEqual([840, 840, 840, 0, 0]);
    expect(all.map(({ afterBytes }) => Math.round(afterBytes / MIB))).toEqual([528, 528, 528, 528, 528]);
  });

  test('lets a costlier code take disk instead of memory, if the disks have room', () => {
    const cluster = { map: newMap(4, 1, 4), positionMib: 80, limitMib: 2_048 };
    const refusalWith = (maxBytes: number) =>
      plan({ k: 3, m: 2 }, { ...cluster, parityDisk: { ...LARGE_DISK, maxBytes } }).plan.refusal?.code;
    expect([refusalWith(1_024 * MIB), refusalWith(0)]).toEqual([undefined, 'STORE_FULL']);
  });

  test('names a memory limit under which the reshape fits', () => {
    const cluster = { map: newMap(4, 1, 4), positionMib: 80 };
    const { message = '' } = plan({ k: 3, m: 2 }, { ...cluster, limitMib: 2_048 }).plan.refusal ?? {};
    const limitMib = Number(/maxmemory (\d+)mb/.exec(message)?.[1]);
    expect(limitMib).toBeLessThan(2_700);
    expect(plan({ k: 3, m: 2 }, { ...cluster, limitMib }).plan.refusal).toBeUndefined();
  });

  test('leaves memory for a whole grant to each partition of which a new node will hold parity', () => {
    const limitBytes = 2_048 * MIB;
    const shape = { k: 3, m: 2, layout: STANDARD_LAYOUT, shardCounts: { data: 12, parity: 8 } };
    const grantBytes = 8 * 3 * defaultGrantBytes(limitBytes, shape);
    const usableBytes = limitBytes - slackBytes(limitBytes, shape) - reserveBytes(limitBytes, shape) - grantBytes;
    // The node gets the size of eight old positions.
    const fits = (bytes: number): boolean => {
      const { nodes: all } = plan({ k: 3, m: 2 }, { limitMib: 2_048, positionMib: bytes / 8 / MIB }).plan;
      return (all[4]?.neededLimitBytes ?? Infinity) <= limitBytes;
    };
    expect([fits(usableBytes - grantBytes), fits(usableBytes)]).toEqual([true, false]);
  });

  test('leaves a small node the slack of noeviction', () => {
    const limitBytes = 32 * MIB;
    const shape = { k: 3, m: 2, layout: STANDARD_LAYOUT };
    const openBytes = 6 * defaultGrantBytes(limitBytes, shape) + 3 * unitBytes(limitBytes, shape);
    // The empty node reports its whole limit as free, so only the growth of its reserve counts.
    const empty = { ...shape, shardCounts: { data: 0, parity: 0 } };
    const addedReserveBytes = reserveBytes(limitBytes, shape) - reserveBytes(limitBytes, empty);
    const usableBytes = limitBytes - slackBytes(limitBytes, shape, 'noeviction') - addedReserveBytes - openBytes;
    // The node gets the size of two old positions.
    const fits = (bytes: number): boolean => {
      const { nodes: all } = plan(
        { k: 3, m: 2 },
        { map: newMap(2, 1), limitMib: 32, positionMib: bytes / 2 / MIB },
      ).plan;
      return (all[4]?.neededLimitBytes ?? Infinity) <= limitBytes;
    };
    expect([fits(usableBytes - MIB), fits(usableBytes + MIB / 4)]).toEqual([true, false]);
  });

  test('accepts fewer zone failures if the operator lowers m', () => {
    const { from, to, refusal } = plan({ k: 4, m: 1 }, { map: newMap(3, 2), count: 10, zones: 5 }).plan;
    expect([from.zonesMayFail, to.zonesMayFail, refusal]).toEqual([2, 1, undefined]);
  });
});

const WORKERS = new Map([4, 5].map((number) => [node(number), { machine: 'n4', workers: 2, zone: '' }]));

test.each<[string, Parameters<typeof plan>, string]>([
  ['an invalid code', [{ m: 2 }], 'choose m below k'],
  ['too few nodes', [{ k: 8, m: 2 }], 'needs 10 nodes, and the cluster has 5: add 5'],
  ['too few machines', [{ k: 3, m: 2 }, { observed: { workers: WORKERS } }], 'needs 5 machines, and the cluster has 4'],
  [
    'too few zones',
    [
      { k: 8, m: 2 },
      { count: 10, zones: 3 },
    ],
    'spread the nodes evenly over 5 zones',
  ],
  ['a node that is down', [{}, { down: 4 }], 'n4 is down'],
  ['a node that is being removed', [{}, { observed: { draining: new Set([node(2)]) } }], 'n2 is stopping or being'],
  ['a removed holder', [{}, { observed: { members: nodes(5).slice(1) } }], 'the shard positions of n1'],
  ['min-replicas-to-write', [{ m: 0, minReplicas: 1 }], 'min-replicas-to-write 0'],
  [
    'a partition that is too large',
    [
      { k: 2, m: 1 },
      { map: newMap(4, 1, 4), positionMib: 10_000 },
    ],
    'can address 15.0 GiB',
  ],
  [
    'a limit below the reserve',
    [
      { k: 8, m: 2 },
      { count: 10, limitMib: 8, positionMib: 0 },
    ],
    'does not fit the memory',
  ],
])('a reshape is refused for %s', (_, args, message) => {
  const planned = plan(...args);
  expect(planned.plan.refusal?.message).toContain(message);
  expect(planned.command).toBeUndefined();
});

describe('while a reshape runs', () => {
  const map = migrated(reshaping(SMALL, { k: 3, m: 2 }), 2);

  test('the same target follows it, and another is refused', () => {
    for (const request of [{}, { k: 3, m: 2 }]) {
      const { plan: followed, command } = plan(request, { map, down: 4 });
      expect([followed.action, followed.refusal, command]).toEqual(['follow', undefined, undefined]);
    }
    expect(plan({ k: 4, m: 1 }, { map }).plan.refusal?.message).toContain('already changing to RS(3,2)');
  });

  test('a cancellation turns around only once', () => {
    const { plan: back, command } = plan({ cancel: true }, { map, down: 4 });
    expect(back).toMatchObject({ action: 'cancel', to: { k: 2, m: 1, groups: 12 } });
    const again = plan({ cancel: true }, { map: applyAll(map, command ? [command] : []) });
    expect([again.plan.action, again.plan.to, again.command]).toEqual(['follow', back.to, undefined]);
  });
});
