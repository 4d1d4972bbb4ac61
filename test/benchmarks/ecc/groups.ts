/** Measures the memory cost of several groups per node, which let a cluster grow, compared with one group per node. */
import type { EntrySize } from './entries.js';
import { measureUsage, type MemoryUsage } from './memory.js';
import { eccShape, type Code } from './shapes.js';

export interface GroupsPlan {
  readonly code: Code;
  readonly size: EntrySize;
  readonly entries: number;
  /**
   * A new cluster has as many groups as suit its memory limits (cluster/map/map-planner.ts). The first limit is the
   * baseline.
   */
  readonly limitsMib: readonly number[];
}

export interface GroupsRow extends MemoryUsage {
  readonly limitMib: number;
  readonly entries: number;
}

export async function measureGroups(plan: GroupsPlan): Promise<GroupsRow[]> {
  const { code, size, entries, limitsMib } = plan;
  const rows: GroupsRow[] = [];
  for (const limitMib of limitsMib) {
    const held = await measureUsage(eccShape(code), size, [entries], { 'max-memory': `${limitMib}mb` });
    rows.push(...held.map((row) => ({ ...row, limitMib, entries })));
  }
  return rows;
}
