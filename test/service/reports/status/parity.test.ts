/** Tests how parity on disk is reported, and the figures that are derived from it. */
import { expect, test } from 'vitest';
import { checkCluster } from '../../../../src/cli/doctor/cluster-checks.js';
import { statusTable } from '../../../../src/cli/tables/status-table.js';
import { NodeStatusResponse } from '../../../../src/net/grpc/generated/dcache/v1/cluster.js';
import type { ClusterReport, NodeReport } from '../../../../src/service/reports/cluster-report.js';
import { parityShortage } from '../../../../src/service/reports/status/disks.js';
import { suggestReshape } from '../../../../src/service/reports/status/layout-advice.js';
import { layoutSummaryOf } from '../../../../src/service/reports/status/layout.js';
import { overviewOf } from '../../../../src/service/reports/status/overview.js';
import { isParityOnDisk, leastParityRoomOf } from '../../../../src/service/reports/status/parity.js';
import { clusterOf, DOWN, eccOf, reportOf } from '../../../cli/some-reports.js';
import { GIB, LARGE_DISK, machinesIn, ModelCluster } from '../../../core/cluster/placement/model-cluster.js';
import { newMap } from '../../../core/cluster/some-maps.js';

const MIB = 1024 ** 2;
const DISK = { neededBytes: 0, freeBytes: GIB, unsavedGroups: 0, failure: '', disk: 'a', limitBytes: 0 };

interface Parity {
  readonly persist: string;
  readonly memoryBytes: number;
  /** Undefined for a node of 0.11.0. */
  readonly diskBytes: number | undefined;
  readonly awaitsJournal?: boolean;
  /** The most parity that the disk takes. */
  readonly maxBytes?: number;
}

function withParity(report: ClusterReport, parity: Parity): ClusterReport {
  const { persist, memoryBytes, diskBytes, awaitsJournal = false, maxBytes = LARGE_DISK.maxBytes } = parity;
  const parityDisk = persist === 'everysec' && diskBytes !== undefined ? { ...LARGE_DISK, maxBytes } : undefined;
  const persistence = { ...DISK, persist, awaitsJournal };
  const nodes = report.nodes.map((node): NodeReport => ({
    ...node,
    bytesFor: { ...node.bytesFor, parity: memoryBytes },
    ecc: node.ecc && { ...node.ecc, parityDiskBytes: diskBytes, parityDisk, persistence },
  }));
  return { ...report, nodes };
}

const THREE = clusterOf(newMap(2, 1));
const ON_DISK = { persist: 'everysec', memoryBytes: 32 * MIB, diskBytes: GIB };
const IN_MEMORY = { persist: 'stop', memoryBytes: GIB, diskBytes: 0 };
const OLD = { persist: 'everysec', memoryBytes: GIB, diskBytes: undefined };
const EMPTY = { persist: 'everysec', memoryBytes: 0, diskBytes: 0 };

async function doctorSays(report: ClusterReport): Promise<readonly string[]> {
  const probe = {
    nodeReport: () => Promise.resolve(reportOf(1, 'ecc')),
    clusterReport: () => Promise.resolve(report),
    wallClock: () => Promise.resolve(Date.now()),
    certificate: () => Promise.resolve(undefined),
  };
  const findings = await checkCluster(['127.0.0.1:7101'], probe, true);
  return findings.filter(({ check }) => check === 'parity').map(({ state, message }) => `${state}: ${message}`);
}

test('the status has a column and a line for parity on disk, which a narrow terminal keeps', () => {
  const report = withParity(clusterOf(newMap(2, 1), { 3: DOWN }), ON_DISK);
  const lastCells = statusTable(report)
    .split('\n')
    .slice(0, 5)
    .map((line) => line.trim().split(/ {2,}/).at(-1));
  expect(lastCells).toEqual(['parity on disk', '1.0 GiB', '1.0 GiB', '-', '2.0 GiB']);
  expect(statusTable(withParity(THREE, ON_DISK), 80)).toContain('parity: 3.0 GiB on disk, 96.0 MiB in memory');
});

test.each([IN_MEMORY, OLD, EMPTY])('the status does not mention parity on disk for %j', (parity) => {
  expect(statusTable(withParity(THREE, parity))).not.toContain('on disk');
});

test('the overview has the parity on disk of each node, and its sum', () => {
  const { nodes, total } = overviewOf(withParity(clusterOf(newMap(2, 1), { 3: DOWN }), ON_DISK), [], 0);
  expect([...nodes, total].map(({ parityDiskBytes }) => parityDiskBytes)).toEqual([GIB, GIB, 0, 2 * GIB]);
});

test.each([0, GIB, undefined])('a report of %s bytes on disk is received as it was sent', (parityDiskBytes) => {
  const empty = NodeStatusResponse.decode(new Uint8Array());
  const ecc = {
    ...eccOf(1),
    parityDiskBytes,
    parityDisk: LARGE_DISK,
    persistence: undefined,
    lostGroups: [],
    transfers: [],
  };
  const received = NodeStatusResponse.decode(NodeStatusResponse.encode({ ...empty, ecc }).finish());
  expect(received.ecc?.parityDiskBytes).toBe(parityDiskBytes);
  expect(received.ecc?.parityDisk).toEqual(LARGE_DISK);
});

test('parity is on disk only if all running nodes have a journal and this release', () => {
  const onDisk = withParity(clusterOf(newMap(2, 1), { 3: DOWN }), EMPTY);
  const mixed = { ...onDisk, nodes: [...onDisk.nodes.slice(0, 1), ...withParity(THREE, OLD).nodes.slice(1)] };
  const reports = [onDisk, mixed, withParity(THREE, IN_MEMORY), clusterOf(undefined)];
  expect(reports.map(isParityOnDisk)).toEqual([true, false, false, false]);
});

test('the doctor says where the parity is, and what a journal would free', async () => {
  expect(await doctorSays(withParity(THREE, ON_DISK))).toEqual(['ok: 3.0 GiB on disk, 96.0 MiB in memory']);
  const saving = 'ok: in memory because --persist is stop; a journal would move about 2.9 GiB to disk';
  expect(await doctorSays(withParity(THREE, IN_MEMORY))).toEqual([`${saving}: dcache cluster persist everysec`]);
  expect(await doctorSays(withParity(THREE, { ...IN_MEMORY, awaitsJournal: true }))).toEqual([saving]);
});

test.each([OLD, EMPTY, { ...IN_MEMORY, memoryBytes: 30 * MIB }])('the doctor is silent on %j', async (parity) => {
  expect(await doctorSays(withParity(THREE, parity))).toEqual([]);
});

test('the capacity grows by the parity that leaves the memory, and the data stays the same', () => {
  const empty = new ModelCluster({ k: 3, m: 2 }, machinesIn('aaaaa', 8 * GIB)).settle().report();
  const [inMemory, onDisk] = [IN_MEMORY, { ...ON_DISK, diskBytes: GIB - 32 * MIB }].map((parity) =>
    layoutSummaryOf(withParity(empty, parity)),
  );
  expect(Number(onDisk?.capacityBytes) / Number(inMemory?.capacityBytes)).toBeCloseTo(5 / 3, 1);
  expect(onDisk?.capacityBytes).toBeLessThan(5 * 8 * GIB);
  expect(onDisk).toMatchObject({ dataBytes: inMemory?.dataBytes, unusableBytes: {} });
});

test('the doctor warns of a disk that lacks room for the parity of a full node', async () => {
  const limited = new ModelCluster({ k: 2, m: 1 }, machinesIn('aaa', 4 * GIB)).settle().report();
  expect(await doctorSays(withParity(limited, { ...EMPTY, maxBytes: GIB }))).toEqual(
    ['n1', 'n2', 'n3'].map(
      (id) =>
        `warning: the disk of ${id} takes only 1.0 GiB of the 2.0 GiB of parity of a full node, so the rest takes memory`,
    ),
  );
  expect(await doctorSays(withParity(limited, { ...EMPTY, maxBytes: 2 * GIB }))).toEqual([]);
});

test('a migration counts on no more room for parity than the running nodes report', () => {
  const report = clusterOf(newMap(2, 1), { 3: DOWN });
  const rooms = [{ ...EMPTY, maxBytes: GIB }, IN_MEMORY, OLD].map((parity) =>
    leastParityRoomOf(withParity(report, parity)),
  );
  expect(rooms).toEqual([GIB, 0, 0]);
});

test('unusable memory does not include the parity that it would have had on disk', () => {
  const machines = [...machinesIn('aa', 4 * GIB), ...machinesIn('a', 2 * GIB)];
  const report = withParity(new ModelCluster({ k: 2, m: 1 }, machines).settle().report(), EMPTY);
  expect(Number(layoutSummaryOf(report)?.unusableBytes['n1']) / GIB).toBeCloseTo(1.9, 1);
});

test('a narrower code costs disk space instead of memory', () => {
  const report = new ModelCluster({ k: 7, m: 2 }, machinesIn('abcabcabc')).settle().report();
  expect(suggestReshape(withParity(report, EMPTY))?.reason).toContain('17% more disk');
  expect(suggestReshape(withParity(report, IN_MEMORY))?.reason).toContain('17% more memory');
});

test('a cluster that has grown is advised a wider code for its tolerance, but not to save disk space', () => {
  const commandsFor = (k: number, m: number): readonly (string | undefined)[] => {
    const report = new ModelCluster({ k, m }, machinesIn('a'.repeat(10)), 2).settle().report();
    return [IN_MEMORY, EMPTY].map((parity) => suggestReshape(withParity(report, parity))?.command);
  };
  expect(commandsFor(3, 2)).toEqual(['dcache cluster reshape --k 8 --m 2', undefined]);
  expect(commandsFor(2, 1)).toEqual(['dcache cluster reshape --k 8 --m 2', 'dcache cluster reshape --k 4 --m 2']);
});

test('a node that has less room than parity on disk cannot do without its journal', () => {
  const withRoom = (roomBytes: number | undefined, parity: Parity = ON_DISK): string | undefined => {
    const [node] = withParity(THREE, parity).nodes;
    return parityShortage({ nodes: [{ ...node!, ecc: { ...node!.ecc!, roomBytes } }] });
  };
  expect(withRoom(GIB / 2)).toBe('without a journal, parity is kept in memory, for which n1 lacks 512.0 MiB');
  expect([withRoom(GIB), withRoom(undefined), withRoom(0, { ...ON_DISK, maxBytes: 0 })]).toEqual(
    Array(3).fill(undefined),
  );
});
