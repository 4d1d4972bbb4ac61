/** Refuses a live memory limit that is too low for the shard positions, which were planned for an earlier one. */
import { DcacheError } from '../base/errors.js';
import { type ClusterMap, EMPTY_MAP } from '../cluster/map/cluster-map.js';
import { workerId } from '../cluster/membership/machines.js';
import type { RegistryEntry } from '../cluster/membership/registry.js';
import { shardCountsOf } from '../cluster/placement/shard-counts.js';
import { sufficientLimitBytes } from '../replication/memory-reserve.js';
import { STANDARD_LAYOUT } from '../store/segments/layout.js';
import type { MachineConfig } from './workers/worker-options.js';

/**
 * Throws INVALID_ARGUMENT. Raft mode has no map.
 * @param machine A worker checks only its own machine, because the others may divide the limit differently.
 */
export function checkLimitSuffices(
  settings: readonly RegistryEntry[],
  map: ClusterMap = EMPTY_MAP,
  machine?: MachineConfig,
): void {
  const workers = machine?.workers ?? 1;
  const bytes = Math.floor(Number(new Map(settings).get('config:maxmemory')) / workers) || Infinity;
  const { k, m, groups } = map;
  const own = machine && Array.from({ length: workers }, (_, i) => workerId(machine.id, i + 1));
  const checked = [...new Set(groups.flatMap(({ holders }) => holders))].filter((id) => own?.includes(id) ?? true);
  const needs = checked.map((nodeId) =>
    sufficientLimitBytes(bytes, { k, m, layout: STANDARD_LAYOUT, places: shardCountsOf(map, nodeId) }),
  );
  const leastBytes = Math.max(bytes, ...needs);
  if (leastBytes === bytes) return;
  const least = `${Math.ceil(leastBytes / 1024 ** 2) * workers}mb per ${machine === undefined ? 'node' : 'machine'}`;
  throw new DcacheError('INVALID_ARGUMENT', `maxmemory: this cluster's ${groups.length} groups need at least ${least}`);
}
