/** Formats the results as tables, next to the design targets. */
import { plainTable } from '../../../src/cli/tables/tables.js';
import { formatBytes } from '../../../src/base/amounts.js';
import type { GroupsRow } from './groups.js';
import type { MemoryRow } from './memory.js';
import type { HandOverRow } from './hand-over.js';
import type { StallRow } from './stall.js';

const MIB = 1024 * 1024;

/** The target ratio to raft mode on as many nodes, at every size. */
const MAX_RAFT_RATIO = 0.6;

/** The largest ratio to the lower bound that the design allows for a value size. Smaller values have no target. */
function maxRatioToBound(valueBytes: number): number | undefined {
  if (valueBytes >= 1024) return 1.15;
  return valueBytes >= 100 ? 1.6 : undefined;
}

export function memoryTable(rows: readonly MemoryRow[]): string {
  const head = ['code', 'key + value', 'entries', 'floor', 'ecc', 'raft', 'ecc / floor', 'ecc / raft', 'resident MiB'];
  const table = plainTable(
    head,
    rows.map((row) => [
      `RS(${row.k},${row.m})`,
      `${row.keyBytes} + ${row.valueBytes}`,
      row.entries,
      row.floor.toFixed(1),
      row.ecc.toFixed(1),
      row.raft.toFixed(1),
      formatRatio(row.eccToFloor, maxRatioToBound(row.valueBytes)),
      formatRatio(row.eccToRaft, MAX_RAFT_RATIO),
      `${(row.eccResidentBytes / MIB).toFixed(0)} / ${(row.raftResidentBytes / MIB).toFixed(0)}`,
    ]),
  );
  return `Bytes held by the whole cluster, an entry\n\n${table}`;
}

export function breakdownTable(rows: readonly MemoryRow[]): string {
  const parts = Object.keys(rows[0]?.eccBytesFor ?? {});
  const table = plainTable(
    ['code', 'key + value', 'entries', ...parts],
    rows.map((row) => [
      `RS(${row.k},${row.m})`,
      `${row.keyBytes} + ${row.valueBytes}`,
      row.entries,
      ...parts.map((part) => (row.eccBytesFor[part] ?? 0).toFixed(1)),
    ]),
  );
  return `What ecc mode holds them for\n\n${table}`;
}

/** The target ratio to a cluster with one group per node. */
const MAX_GROUPS_RATIO = 1.05;

export function groupsTable(rows: readonly GroupsRow[]): string {
  const [few] = rows;
  const table = plainTable(
    ['groups', 'entries', 'held', 'resident', 'ratio held', 'ratio resident'],
    rows.map(({ groups, entries, bytes, residentBytes }) => [
      groups,
      entries,
      formatBytes(bytes),
      formatBytes(residentBytes),
      formatRatio(bytes / (few?.bytes ?? bytes), MAX_GROUPS_RATIO),
      formatRatio(residentBytes / (few?.residentBytes ?? residentBytes), MAX_GROUPS_RATIO),
    ]),
  );
  return `Memory of the whole cluster by its number of groups\n\n${table}`;
}

export function stallTable(rows: readonly StallRow[]): string {
  const head = ['killed', 'set, ms', 'longest', 'get, ms', 'longest', 'before, ms', 'target, ms'];
  const table = plainTable(
    head,
    rows.map(({ victim, setMs, maxSetMs, getMs, maxGetMs, quietMs }) => [
      victim,
      setMs.toFixed(0),
      maxSetMs.toFixed(0),
      getMs.toFixed(0),
      maxGetMs.toFixed(0),
      quietMs.toFixed(0),
      victim === 'primary that leads Raft' ? 'below 3000' : victim === 'primary' ? 'below 1500' : '-',
    ]),
  );
  return `Longest time without an answer when a node is killed under load\n\n${table}`;
}

export function handOverTable(rows: readonly HandOverRow[]): string {
  const head = ['mode', 'what happens', 'times', 'stall, ms', 'longest', 'took, ms', 'failed requests', 'target, ms'];
  const table = plainTable(
    head,
    rows.map(({ mode, phase, times, stallMs, longestMs, tookMs, failures }) => [
      mode,
      phase,
      times,
      stallMs.toFixed(0),
      longestMs.toFixed(0),
      tookMs.toFixed(0),
      failures.length,
      phase === 'nothing' ? '-' : 'below 100',
    ]),
  );
  return `Longest time without an answer when nodes are stopped and started as planned, under load\n\n${table}`;
}

/** "1.08" or "1.72 (above 1.60)" */
function formatRatio(ratio: number, maximum: number | undefined): string {
  return maximum === undefined || ratio <= maximum
    ? ratio.toFixed(2)
    : `${ratio.toFixed(2)} (above ${maximum.toFixed(2)})`;
}
