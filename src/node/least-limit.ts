/** Refuses a live memory limit that is too low for the shard positions, which were planned for an earlier one. */
import { DcacheError } from '../base/errors.js';
import { type ClusterMap, EMPTY_MAP } from '../cluster/map/cluster-map.js';
import type { RegistryEntry } from '../cluster/membership/registry.js';
import { shardCountsOf } from '../cluster/placement/shard-counts.js';
import { sufficientLimitBytes } from '../replication/memory-reserve.js';
import { STANDARD_LAYOUT } from '../store/segments/layout.js';

/** Throws INVALID_ARGUMENT. Raft mode has no map. */
export function checkLimitSuffices(settings: readonly RegistryEntry[], map: ClusterMap = EMPTY_MAP): void {
  const bytes = Number(new Map(settings).get('config:maxmemory')) || Infinity;
  const { k, m, groups } = map;
  const needs = [...new Set(groups.flatMap(({ holders }) => holders))].map((nodeId) =>
    sufficientLimitBytes(bytes, { k, m, layout: STANDARD_LAYOUT, places: shardCountsOf(map, nodeId) }),
  );
  const leastBytes = Math.max(bytes, ...needs);
  if (leastBytes === bytes) return;
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `maxmemory: this cluster's ${groups.length} groups need at least ${Math.ceil(leastBytes / 1024 ** 2)}mb per node`,
  );
}
