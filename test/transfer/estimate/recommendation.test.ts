import { expect, test } from 'vitest';
import type { Shape } from '../../../src/transfer/estimate/cluster-memory.js';
import { DEFAULT_PRICES } from '../../../src/transfer/estimate/pricing.js';
import { planCluster } from '../../../src/transfer/estimate/purchase.js';
import { type Comparison, recommend } from '../../../src/transfer/estimate/recommendation.js';
import { NO_REQUESTS, type Rates } from '../../../src/transfer/estimate/request-costs.js';

const [MIB, GIB] = [1024 ** 2, 1024 ** 3];
const SIX: Shape = { nodes: 6, code: { k: 4, m: 2 }, zones: 3, eviction: 'lru' };
const REQUESTS = { keyBytes: 16, valueBytes: 1024, storedShare: 1, clients: 'cluster', hasJournal: true } as const;
const FREE_TRAFFIC = { prices: { ...DEFAULT_PRICES, trafficPrice: 0 } };
const PARITY_IN_MEMORY = { persist: 'stop' } as const;

function demand(gib: number, rates?: Partial<Rates>, rest: Partial<Comparison> = {}): Comparison {
  return {
    data: { bytes: gib * GIB, uncompressedBytes: gib * GIB, records: gib * MIB, bySlot: new Map() },
    requests: REQUESTS,
    workload: rates && { ...REQUESTS, rates: { ...NO_REQUESTS, ...rates } },
    persist: 'everysec',
    prices: DEFAULT_PRICES,
    valkey: { usedBytes: 1.05 * gib * GIB, machineBytes: 1.4 * gib * GIB },
    ...rest,
  };
}

test.each([
  ['dcache', 'a month against', demand(200, { reads: 10_000, writes: 100 })],
  [
    'valkey',
    'traffic between zones',
    demand(20, { reads: 15_000, writes: 1_500 }, { prices: { ...DEFAULT_PRICES, trafficPrice: 0.04 } }),
  ],
  ['valkey', 'its disks cost', demand(200, {}, { persist: 'off', prices: { ...DEFAULT_PRICES, diskPrice: 500 } })],
  ['dcache', 'a month against', demand(200, { reads: 20_000, writes: 4_000 }, FREE_TRAFFIC)],
  ['valkey', 'they have 12 cores, and Valkey 6', demand(2, { reads: 1_000, writes: 100 })],
  ['valkey', 'it needs 54 cores', demand(60, { reads: 400_000 })],
  ['valkey', 'would not suffice', demand(30, { reads: 1e6 })],
  ['unknown', 'their rates are unknown', demand(200)],
  ['valkey', 'too small', demand(2)],
  ['unknown', 'memory of the source is unknown', demand(200, undefined, { valkey: undefined })],
])('chooses %s with the reason "%s"', (choice, reason, comparison) => {
  expect(recommend(SIX, comparison)).toMatchObject({ choice, reason: expect.stringContaining(reason) as string });
});

test('compares with a Valkey that tolerates as many failures', () => {
  const replicasFor = (shape: Shape) => recommend(shape, demand(10)).rival?.replicas;
  const shapes = [
    SIX,
    { nodes: 3, code: { k: 2, m: 1 } },
    { nodes: 7, code: { k: 4, m: 3 } },
    { nodes: 3, code: undefined },
  ];
  expect(shapes.map(replicasFor)).toEqual([2, 1, 3, 1]);
});

test.each([0, 0.1, 1])('the choice changes at the break-even rate, with a write share of %d', (writeShare) => {
  const at = (rate: number) =>
    recommend(SIX, demand(100, { reads: rate * (1 - writeShare), writes: rate * writeShare }));
  const { breakEven } = at(500_000);
  const rate = breakEven!.requestsPerSecond;
  expect(breakEven?.writeShare).toBeCloseTo(writeShare);
  expect([rate / 2, rate, 1.1 * rate].map((each) => at(each).choice)).toEqual(['dcache', 'dcache', 'valkey']);
  expect(at(rate / 2).breakEven?.requestsPerSecond).toBe(rate);
});

test('there is a break-even rate without rates, but not for a small data set or raft mode', () => {
  expect(recommend(SIX, demand(100)).breakEven).toMatchObject({ writeShare: 0.14 });
  expect(recommend(SIX, demand(2)).breakEven).toBeNull();
  expect(recommend({ nodes: 3, code: undefined }, demand(2)).breakEven).toBeNull();
});

test('blames a large hash tag only if it decides the bill', () => {
  const skewed = (rates: Partial<Rates>): Comparison => {
    const even = demand(50, rates);
    const data = { ...even.data, bySlot: new Map([[7, { bytes: 14 * GIB, records: 14 * MIB }]]) };
    return { ...even, data, largestSlot: { name: 'the hash tag {shop}', share: 0.28 } };
  };
  const even = planCluster(SIX, demand(50, { reads: 100 }));
  expect(recommend(SIX, demand(50, { reads: 100 })).choice).toBe('dcache');
  expect(recommend(SIX, skewed({ reads: 100 }))).toMatchObject({
    choice: 'valkey',
    reason: expect.stringContaining('{shop} has 28% of the data') as string,
    costlySlot: { evenPurchaseBytes: 6 * even.memory.machineBytes },
  });
  const busy = recommend(SIX, { ...skewed({ writes: 4_000 }), prices: { ...DEFAULT_PRICES, trafficPrice: 0.1 } });
  expect(busy.reason).toContain('traffic between zones');
  expect(busy.costlySlot).not.toBeNull();
});

test.each([
  [{ ...SIX, nodes: 4, code: { k: 2, m: 1 } }, 30, { machines: 3, k: 2, m: 1 }],
  [{ ...SIX, nodes: 7 }, 300, { machines: 6, k: 4, m: 2 }],
  [SIX, 1, { machines: 5, k: 3, m: 2 }],
  [{ nodes: 5, code: { k: 3, m: 2 } }, 1_000, { machines: 10, k: 8, m: 2 }],
])('names a cheaper shape than %j for %i GiB with parity in memory', (shape, gib, cheaper) => {
  expect(recommend(shape, demand(gib, undefined, PARITY_IN_MEMORY)).cheaperShape).toMatchObject(cheaper);
});

test('with parity on disk, a wider code does not pay for its machines', () => {
  expect(recommend({ nodes: 5, code: { k: 3, m: 2 } }, demand(1_000)).cheaperShape).toBeNull();
  expect(recommend({ ...SIX, nodes: 7 }, demand(300)).cheaperShape).toMatchObject({ machines: 5, k: 3, m: 2 });
});

test('blames the shape if another one would be cheaper than Valkey', () => {
  expect(
    recommend({ ...SIX, nodes: 4, code: { k: 2, m: 1 } }, demand(80, undefined, PARITY_IN_MEMORY)).reason,
  ).toContain('a costly shape');
});

test('names no shape that would not survive a zone', () => {
  expect(recommend(SIX, demand(600)).cheaperShape).toBeNull();
});
