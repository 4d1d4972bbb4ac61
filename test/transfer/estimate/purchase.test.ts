import { expect, test } from 'vitest';
import { dataLimitOf } from '../../../src/actors/ecc/disk/disk-budget.js';
import { checkCode } from '../../../src/core/cluster/code-layout.js';
import type { Persist } from '../../../src/core/cluster/membership/members.js';
import { derivedLimitBytes } from '../../../src/node/memory/memory-limit.js';
import { memoryOn, type Shape } from '../../../src/transfer/estimate/cluster-memory.js';
import { DEFAULT_PRICES } from '../../../src/transfer/estimate/pricing.js';
import {
  type Cluster,
  planCluster,
  planValkey,
  type Purchase,
  purchaseOf,
} from '../../../src/transfer/estimate/purchase.js';
import { NO_REQUESTS, type Rates, type Workload } from '../../../src/transfer/estimate/request-costs.js';
import { DISK_TRAFFIC, JOURNAL_COST, UNIT_COSTS } from '../../../src/transfer/estimate/unit-costs.js';
import { codeForZones, survivesZone } from '../../../src/transfer/estimate/zones.js';

const [MIB, GIB] = [1024 ** 2, 1024 ** 3];
const FIVE = { nodes: 5, code: { k: 3, m: 2 } };
const SIX = { nodes: 6, code: { k: 4, m: 2 }, zones: 3 };
const REQUESTS = { keyBytes: 16, valueBytes: 1024, storedShare: 1, clients: 'cluster', hasJournal: true } as const;
const PLAIN = { clients: 'plain' } as const;
const dataOf = (gib: number) => ({
  bytes: gib * GIB,
  uncompressedBytes: gib * GIB,
  records: gib * MIB,
  bySlot: new Map(),
});

function plan(
  shape: Shape,
  gib: number,
  rates?: Partial<Rates>,
  { persist = 'everysec' }: { readonly persist?: Persist } = {},
  requests: Partial<Workload> = {},
): Purchase {
  const workload = rates && { ...REQUESTS, ...requests, rates: { ...NO_REQUESTS, ...rates } };
  return purchaseOf(planCluster(shape, { data: dataOf(gib), workload, persist, prices: DEFAULT_PRICES }), workload, {});
}

test.each([1, 4])('a container of the advised size derives the advised limit for %i workers', (workers) => {
  const { machineBytes, maxMemoryBytes } = memoryOn({ ...FIVE, workers }, dataOf(30));
  const excess = derivedLimitBytes({ limitBytes: machineBytes, nodes: workers }) - maxMemoryBytes / workers;
  expect([0, MIB]).toContain(excess);
});

test('lru needs less memory', () => {
  const usual = plan(FIVE, 30);
  expect(plan({ ...FIVE, eviction: 'lru' }, 30).machineBytes / usual.machineBytes).toBeCloseTo(0.97, 2);
});

test('a journal needs the most disk, and the disks of all machines are billed', () => {
  const [off, stop, everysec, always] = (['off', 'stop', 'everysec', 'always'] as const).map((persist) =>
    plan(FIVE, 30, undefined, { persist }),
  );
  expect(off?.diskBytes).toBe(GIB);
  expect(everysec?.diskBytes).toBeGreaterThan(2.3 * stop!.diskBytes);
  expect(always?.diskBytes).toBe(everysec?.diskBytes);
  const { bill, diskBytes } = everysec!;
  expect(bill.disk).toBeCloseTo((5 * 0.08 * diskBytes) / GIB);
  expect(bill.total).toBeCloseTo(bill.memory + bill.cpu + bill.disk + bill.traffic);
});

test.each([1, 4])(
  'the planned disk lowers the memory limit of none of %i workers, and holds their parity',
  (workers) => {
    const shape = { ...FIVE, workers };
    const usableBytes = plan(shape, 30).diskBytes / workers - 128 * MIB;
    expect(dataLimitOf('everysec', { usableBytes, freeBytes: usableBytes, imageBytes: 0 }, false)).toBeGreaterThan(
      ((5 / 3) * memoryOn({ ...shape, parityRoomBytes: Infinity }, dataOf(30)).maxMemoryBytes) / workers,
    );
  },
);

test('only a journal takes the parity out of the memory', () => {
  const bytesWith = (persist: Persist): number => plan(FIVE, 100, undefined, { persist }).machineBytes;
  expect([bytesWith('off'), bytesWith('always')]).toEqual([bytesWith('stop'), bytesWith('everysec')]);
  expect(bytesWith('everysec') / bytesWith('stop')).toBeCloseTo(0.62, 1);
});

test('the disks carry the journals and the parity of the stored bytes, and nothing for reads', () => {
  const trafficOf = (rates: Partial<Rates>, requests: Partial<Workload> = {}): number =>
    Number(plan(FIVE, 30, rates, {}, requests).load?.diskTrafficBytes);
  const { journalPerMember, readPerParity, writtenPerParity } = DISK_TRAFFIC;
  const perByte = 3 * journalPerMember + 2 * (readPerParity + writtenPerParity);
  expect(trafficOf({ writes: 1_000 })).toBeCloseTo((1_000 * 1_040 * perByte) / 5, -1);
  expect(trafficOf({ msets: 100 })).toBe(trafficOf({ writes: 1_000 }));
  expect(trafficOf({ writes: 1_000 }, { storedShare: 0.5 }) / trafficOf({ writes: 1_000 })).toBeCloseTo(0.5, 1);
  expect([trafficOf({ reads: 1e5 }), trafficOf({ writes: 1_000 }, { hasJournal: false })]).toEqual([0, 0]);
});

test('only the throughput beyond that of a plain disk is billed', () => {
  for (const writes of [10, 1_000]) {
    const { bill, diskBytes, load } = plan({ ...FIVE, workers: 1 }, 30, { writes }, {}, { valueBytes: 64 * 1024 });
    const extraMib = Math.max(0, load!.diskTrafficBytes / MIB - 125);
    expect(extraMib > 0).toBe(writes > 10);
    expect(bill.disk).toBeCloseTo(5 * ((0.08 * diskBytes) / GIB + 0.04 * extraMib));
  }
});

test.each([
  [100, JOURNAL_COST.small],
  [32 * 1024, (JOURNAL_COST.small + JOURNAL_COST.large) / 2],
  [MIB, JOURNAL_COST.large],
  [8 * MIB, JOURNAL_COST.large],
])('a journal raises the CPU time of writes of %i bytes by the factor %d, and no other', (valueBytes, factor) => {
  const factorsOf = (rates: Partial<Rates>): readonly number[] => {
    const [without, withJournal] = [false, true].map(
      (hasJournal) => plan({ ...FIVE, workers: 1 }, 1, rates, {}, { valueBytes, hasJournal }).load!,
    );
    return (['busyCores', 'valkeyBusyCores'] as const).map((figure) => withJournal![figure] / without![figure]);
  };
  for (const rates of [{ writes: 1e6 }, { msets: 1e6 }]) expect(factorsOf(rates)).toEqual([expect.closeTo(factor), 1]);
  expect(factorsOf({ reads: 1e6 })).toEqual([1, 1]);
});

test('Valkey has disks for two snapshots, unless nothing is persisted', () => {
  const valkeyWith = (persist: Persist) =>
    planValkey(2, { usedBytes: 3 * GIB, machineBytes: 4 * GIB }, 3, {
      workload: undefined,
      persist,
      prices: DEFAULT_PRICES,
    });
  expect(valkeyWith('everysec')).toMatchObject({ diskBytes: 6 * GIB, bill: { disk: 18 * 0.08 } });
  expect(valkeyWith('off')).toMatchObject({ diskBytes: 0, bill: { disk: 0 } });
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

test.each(UNIT_COSTS)('requests of $size bytes cost what was measured on five nodes', ({ size, dcache, valkey }) => {
  const loadOf = (rates: Partial<Rates>) =>
    plan({ ...FIVE, workers: 1 }, 1, rates, {}, { valueBytes: size, hasJournal: false }).load!;
  const [reads, writes] = [loadOf({ reads: 1e6 }), loadOf({ writes: 1e6 })];
  expect([reads.busyCores, writes.busyCores].map(Math.round)).toEqual([dcache.getUs, dcache.setUs]);
  expect([reads.valkeyBusyCores, writes.valkeyBusyCores].map(Math.round)).toEqual([valkey.getUs, valkey.setUs]);
  expect([reads, writes].map(({ networkBytes }) => Math.round(networkBytes / 1e6))).toEqual([0, dcache.setBytes]);
  expect(writes.zoneBytes).toBe(0);
});

test.each([
  [1_000, 13_380, 16.3, FIVE],
  [1_000, 12_508, 15.3, SIX],
  // The mean of two runs, whose bytes per request differ by 12%.
  [16_384, 4_408, 84.2, SIX],
  [131_072, 1_874, 291, SIX],
])('values of %i bytes at %i requests a second cause the measured %d MiB/s', (valueBytes, rate, mib, shape) => {
  const { load } = plan(
    { ...shape, workers: 1 },
    1,
    { reads: 0.9 * rate, writes: 0.1 * rate },
    {},
    { ...PLAIN, valueBytes },
  );
  expect(Number(load?.networkBytes) / MIB / mib).toBeCloseTo(1, 1);
});

test('a nearly idle node sends more among 24 nodes than among five', () => {
  const bytesOf = (nodes: number): number =>
    Number(plan({ ...FIVE, nodes, workers: 1 }, 1, { reads: 1 }).load?.networkBytes) / nodes;
  expect(bytesOf(24) / bytesOf(5)).toBeCloseTo(1.8, 1);
});

test('the hop of a read of 1 KiB from a plain port costs what was measured on five nodes', () => {
  const { load } = plan({ ...FIVE, workers: 1 }, 1, { reads: 1e6 }, {}, PLAIN);
  const direct = plan({ ...FIVE, workers: 1 }, 1, { reads: 1e6 }).load;
  expect((Number(load?.busyCores) - Number(direct?.busyCores)) / 40).toBeCloseTo(1, 1);
  expect(Number(load?.networkBytes) / 1e6 / 838).toBeCloseTo(1, 1);
});

test('two of three reads at a plain port cross one of three zones', () => {
  expect(Number(plan(SIX, 1, { reads: 1e6 }, {}, PLAIN).load?.zoneBytes) / 1e6 / 1024).toBeCloseTo(2 / 3, 1);
});

test.each([
  [3, 5, 1.47],
  [3, 6, 1.33],
  [4, 6, 1.5],
])('with RS(%i,2) on %i machines in three zones, %d copies of a write cross zones', (k, nodes, copies) => {
  const { load } = plan({ nodes, code: { k, m: 2 }, zones: 3, workers: 1 }, 1, { writes: 1e6 });
  expect((2 * Number(load?.zoneBytes)) / Number(load?.networkBytes)).toBeCloseTo(copies, 2);
});

test('workers follow the load and the heap, and too few are a problem', () => {
  expect(plan(SIX, 30, { reads: 70_000 })).toMatchObject({ workers: 2, cores: 3, problem: null });
  expect(plan(FIVE, 600).workers).toBe(2);
  expect(plan({ ...SIX, workers: 1 }, 30, { reads: 70_000 }).problem).toContain('raise --workers');
  expect(plan(SIX, 30, { reads: 1e6 }).problem).toContain('at most 63 workers');
});

test('a load that one hash tag takes gets no more workers, and is a problem beyond half a core', () => {
  const planFor = (reads: number, share: number): Cluster =>
    planCluster(SIX, {
      data: dataOf(10),
      busiestSlot: { name: 'the hash tag {shop}', share },
      workload: { ...REQUESTS, rates: { ...NO_REQUESTS, reads } },
      persist: 'everysec',
      prices: DEFAULT_PRICES,
    });
  expect(planFor(200_000, 1)).toMatchObject({
    shape: { workers: 1 },
    problem: expect.stringContaining('{shop} has 100% of the keys') as string,
  });
  expect(planFor(200_000, 0.01).shape.workers).toBeGreaterThan(2);
  expect(planFor(200_000, 0.01).problem).toBeUndefined();
  expect(planFor(2_000, 1).problem).toBeUndefined();
});

test('both bills count whole machines, and traffic only between zones', () => {
  const rates = { ...NO_REQUESTS, writes: 1_000 };
  const { bill, machineBytes, load } = plan(SIX, 30, rates);
  expect(bill.memory).toBeCloseTo((2.3 * 6 * machineBytes) / GIB);
  expect(bill.cpu).toBe(12 * 20);
  expect(bill.traffic).toBeCloseTo(load!.zoneBytes * 2.63e-3 * 0.02, 0);
  expect(plan(FIVE, 30, rates).bill.traffic).toBe(0);

  const valkey = (replicas: number, workload: Workload) =>
    planValkey(replicas, { usedBytes: 3 * GIB, machineBytes: 4 * GIB }, 3, {
      workload,
      persist: 'everysec',
      prices: DEFAULT_PRICES,
    });
  const [one, two] = [valkey(1, { ...REQUESTS, rates }), valkey(2, { ...REQUESTS, rates })];
  expect(two).toMatchObject({ machines: 3, cores: 2, bill: { memory: 12 * 2.3, cpu: 120 } });
  expect(one.bill.traffic / two.bill.traffic).toBeCloseTo(0.5);
  expect(valkey(2, { ...REQUESTS, rates: { ...NO_REQUESTS, reads: 1e6 } }).cores).toBeGreaterThan(5);
});
