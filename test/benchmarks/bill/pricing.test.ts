import { expect, test } from 'vitest';
import { type Assumptions, priceWorkloads, type PricedWorkload, summarize } from './pricing.js';
import type { SizeCosts } from './unit-costs.js';
import type { Workload } from './workload-table.js';

const costsAt = (size: number, getUs: number): SizeCosts => ({
  size,
  dcache: { getUs, setUs: 10 * getUs, setBytes: 10 * size, bytesPerKey: 1.8 * (size + 16) },
  valkey: { getUs: 10, setUs: 20, setBytes: 2 * size, bytesPerKey: 3 * (size + 16) },
});
const COSTS = [costsAt(100, 20), costsAt(1_000, 50), costsAt(2_000, 60)];
const ASSUMED: Assumptions = {
  memoryPrice: 2,
  corePrice: 20,
  trafficPrice: 0.01,
  dataGib: 4,
  storedShare: 1,
  fillShare: 0.8,
};
const WORKLOAD: Workload = { name: 'w', keyBytes: 16, valueBytes: 1_000, requestsPerSecond: 1_000, writeShare: 0.1 };

const price = (workload: Partial<Workload>, assumed: Partial<Assumptions> = {}): PricedWorkload =>
  priceWorkloads([{ ...WORKLOAD, ...workload }], COSTS, { ...ASSUMED, ...assumed })[0]!;
const about = (memory: number, cpu: number, traffic: number): object => ({
  memory: expect.closeTo(memory) as unknown,
  cpu: expect.closeTo(cpu) as unknown,
  traffic: expect.closeTo(traffic) as unknown,
});
/** At this rate and the assumed prices, the dollars for CPU time equal the microseconds of a request. */
const getUs = (workload: Partial<Workload>): number =>
  price({ requestsPerSecond: 25_000, writeShare: 0, ...workload }).dcache.cpu;

test('prices memory, CPU time and traffic at a measured size', () => {
  const { dcache, valkey, ratio } = price({});
  // 10 GiB, 0.19 cores and 2,104 GB, beside 16 GiB, 0.022 cores and 526 GB.
  expect(dcache).toMatchObject(about(20, 3.8, 21.04));
  expect(valkey).toMatchObject(about(32, 0.44, 5.26));
  expect(ratio).toBeCloseTo(1.19);
});

test.each([
  ['between the first sizes', { valueBytes: 550 }, 35],
  ['between the last sizes', { valueBytes: 1_500 }, 55],
  ['above the largest size', { valueBytes: 4_000 }, 80],
  ['below the smallest size', { valueBytes: 10 }, 20],
  ['for a long key', { keyBytes: 516 }, 55],
])('derives the CPU time %s', (_, workload, expected) => {
  expect(getUs(workload)).toBeCloseTo(expected);
});

test('extrapolates no negative cost', () => {
  expect(price({ keyBytes: 1, valueBytes: 1 }).dcache.traffic).toBe(0);
});

test('lets compression trade CPU time for memory and traffic, only in dcache and not for tiny values', () => {
  const { dcache, valkey } = price({}, { storedShare: 0.5 });
  expect(dcache).toMatchObject(about((20 * 516) / 1_016, 4.78, 10.52));
  expect(valkey).toEqual(price({}).valkey);
  expect(price({ valueBytes: 40 }, { storedShare: 0.5 })).toEqual(price({ valueBytes: 40 }));
});

test('counts the cheaper workloads, and takes the median ratio', () => {
  const priced = [price({ writeShare: 1 }), price({ writeShare: 0 }), price({})];
  const { cheaper, medianRatio, shares } = summarize(priced);
  expect([cheaper, medianRatio]).toEqual([1, price({}).ratio]);
  expect(shares).toEqual(about(0.478, 0.085, 0.437));
});

test('treats two bills of nothing as equal', () => {
  const free = price({ writeShare: 0 }, { memoryPrice: 0, corePrice: 0 });
  expect(summarize([free])).toEqual({ cheaper: 0, medianRatio: 1, shares: { memory: 0, cpu: 0, traffic: 0 } });
});
