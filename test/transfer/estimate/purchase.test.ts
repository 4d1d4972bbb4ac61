import { expect, test } from 'vitest';
import { checkCode } from '../../../src/core/cluster/code-layout.js';
import { derivedLimitBytes } from '../../../src/node/memory/memory-limit.js';
import { memoryOn, type Shape } from '../../../src/transfer/estimate/cluster-memory.js';
import { planPurchase, planWorkers, type Purchase, type Settings } from '../../../src/transfer/estimate/purchase.js';
import { NO_REQUESTS, type Rates } from '../../../src/transfer/estimate/request-costs.js';
import { codeForZones, survivesZone } from '../../../src/transfer/estimate/zones.js';

const [MIB, GIB] = [1024 ** 2, 1024 ** 3];
const FIVE = { nodes: 5, code: { k: 3, m: 2 } };
const SIX = { nodes: 6, code: { k: 4, m: 2 }, zones: 3 };
const dataOf = (gib: number) => ({
  bytes: gib * GIB,
  uncompressedBytes: gib * GIB,
  records: gib * MIB,
  bySlot: new Map(),
});

function plan(given: Shape, gib: number, rates?: Partial<Rates>, settings: Settings = {}, valueBytes = 1024): Purchase {
  const workload = rates && { rates: { ...NO_REQUESTS, ...rates }, valueBytes, storedShare: 1 };
  const shape = { ...given, workers: planWorkers(given, dataOf(gib), workload) };
  return planPurchase({
    shape,
    memory: memoryOn(shape, dataOf(gib)),
    workload,
    settings,
    valkeyBytes: 1.4 * gib * GIB,
  });
}

test.each([1, 4])('a container of the advised size derives the advised limit for %i workers', (workers) => {
  const { machineBytes, maxMemoryBytes } = memoryOn({ ...FIVE, workers }, dataOf(30));
  const excess = derivedLimitBytes({ limitBytes: machineBytes, nodes: workers }) - maxMemoryBytes / workers;
  expect([0, MIB]).toContain(excess);
});

test('lru needs less memory, and a journal more disk', () => {
  const usual = plan(FIVE, 30);
  expect(plan({ ...FIVE, eviction: 'lru' }, 30).machineBytes / usual.machineBytes).toBeCloseTo(0.91, 1);
  expect(plan(FIVE, 30, undefined, { persist: 'always' }).diskBytes).toBeGreaterThan(2.3 * usual.diskBytes);
});

test('the code for three or more zones is valid, and survives one', () => {
  for (let zones = 3; zones <= 12; zones++)
    for (let machines = 3; machines <= 30; machines++) {
      const code = codeForZones(zones, machines);
      expect(checkCode(code.k, code.m, machines)).toBeUndefined();
      expect(Math.ceil((code.k + code.m) / zones)).toBeLessThanOrEqual(code.m);
    }
  expect([2, 3].map((zones) => survivesZone(5, FIVE.code, zones))).toEqual([false, true]);
  expect(survivesZone(10, { k: 8, m: 2 }, 3)).toBe(false);
});

test('a seventh machine in three zones does not make the others smaller', () => {
  const seven = plan({ ...SIX, nodes: 7 }, 30);
  expect(seven.machinesByZone).toEqual([3, 2, 2]);
  expect(seven.machineBytes / plan(SIX, 30).machineBytes).toBeCloseTo(1, 1);
});

test.each([
  ['reads', 1, 112],
  ['writes', 16, 2_094],
  ['writes', 128, 7_241],
])('%s of %i KiB take the CPU time that was measured on five nodes', (kind, kib, microseconds) => {
  const { load } = plan({ ...FIVE, workers: 1 }, 1, { [kind]: 1e6 }, {}, kib * 1024);
  expect(load?.busyCores).toBeCloseTo(microseconds, 0);
  expect(load?.zoneBytes).toBe(0);
});

test.each([
  [1_000, 11_715, 22.4, FIVE],
  [1_000, 10_055, 19.1, SIX],
  [16_384, 3_323, 88.6, SIX],
  [131_072, 826, 138, SIX],
])('values of %i bytes at %i requests a second cause the measured %d MiB/s', (valueBytes, rate, mib, shape) => {
  const { load } = plan({ ...shape, workers: 1 }, 1, { reads: 0.9 * rate, writes: 0.1 * rate }, {}, valueBytes);
  expect(Number(load?.networkBytes) / MIB / mib).toBeCloseTo(1, 1);
});

test('a read of 1 KiB sends the bytes that were measured on five nodes', () => {
  expect(Number(plan({ ...FIVE, workers: 1 }, 1, { reads: 1e6 }).load?.networkBytes) / 1e6 / 838).toBeCloseTo(1, 1);
});

test('two of three reads cross one of three zones', () => {
  expect(Number(plan(SIX, 1, { reads: 1e6 }).load?.zoneBytes) / 1e6 / 1024).toBeCloseTo(2 / 3, 1);
});

test('workers follow the load and the heap, and too few are a problem', () => {
  expect(plan(SIX, 30, { reads: 20_000, writes: 2_000 })).toMatchObject({ workers: 2, cores: 3, problem: null });
  expect(plan(FIVE, 600).workers).toBe(2);
  expect(plan({ ...SIX, workers: 1 }, 30, { reads: 50_000 }).problem).toContain('raise --workers');
  expect(plan(SIX, 30, { reads: 1e6 }).problem).toContain('at most 63 workers');
});

test.each([
  [30, 10_000, 'dcache', '% less memory'],
  [0.2, 100, 'valkey', 'with less memory'],
  [30, 200_000, 'valkey', 'GiB per core'],
  [30, 1e6, 'valkey', 'would not suffice'],
])('for %d GiB and %i reads a second, the choice is %s', (gib, reads, choice, reason) => {
  expect(plan(SIX, gib, { reads })).toMatchObject({ choice, reason: expect.stringContaining(reason) as string });
});
