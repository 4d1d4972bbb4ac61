/** Refuses a live memory limit that is too low for the shard positions, which were planned for an earlier one. */
import { DcacheError } from '../../base/errors.js';
import { type ClusterMap, EMPTY_MAP } from '../../core/cluster/map/cluster-map.js';
import { workerCountOf } from '../../core/cluster/membership/machines.js';
import type { Member } from '../../core/cluster/membership/members.js';
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import { shardCountsOf } from '../../core/cluster/placement/shard-counts.js';
import { widestCodeOf } from '../../core/cluster/reshape/reshape.js';
import { sufficientLimitBytes } from '../../core/replication/memory/memory-reserve.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { minMemoryBytes } from '../config/ecc-config.js';

/** Throws INVALID_ARGUMENT. Each machine divides the limit by its own number of workers. Raft mode has no map. */
export function checkLimitSuffices(
  settings: readonly RegistryEntry[],
  map: ClusterMap = EMPTY_MAP,
  members: readonly Member[] = [],
): void {
  const bytes = Number(new Map(settings).get('config:maxmemory')) || Infinity;
  const { groups } = map;
  const { k, m } = widestCodeOf(map);
  const unmetMib = [...new Set(groups.flatMap(({ holders }) => holders))].flatMap((nodeId) => {
    const workers = workerCountOf(members, members.find((member) => member.nodeId === nodeId)?.workerOf ?? nodeId);
    const share = Math.floor(bytes / workers);
    // A worker raises a lower share to the minimum, so its machine would exceed the limit.
    const applied = Math.max(share, minMemoryBytes({ k, m }));
    const needed = sufficientLimitBytes(applied, {
      k,
      m,
      layout: STANDARD_LAYOUT,
      shardCounts: shardCountsOf(map, nodeId),
    });
    return needed > share ? Math.ceil(needed / 1024 ** 2) * workers : [];
  });
  if (unmetMib.length === 0) return;
  const unit = members.some(({ workerOf }) => workerOf !== undefined) ? 'machine' : 'node';
  const min = `${Math.max(...unmetMib)}mb per ${unit}`;
  throw new DcacheError('INVALID_ARGUMENT', `maxmemory: this cluster's ${groups.length} groups need at least ${min}`);
}
