/**
 * Counts the committed entries of partitions by kind, to show whether a run reached the situations that it was meant to
 * reach.
 */
import { groupOf } from '../../../src/core/cluster/map/cluster-map.js';
import { visitEntry } from '../../../src/core/replication/codecs/entry-codec.js';
import type { EccCluster } from './ecc-cluster.js';

export class EntryCounts {
  private readonly cluster: EccCluster;
  private readonly known = {
    'entries committed while a node learned': 0,
    'entries committed while a member was out': 0,
    'entries of partitions with large values': 0,
    'records moved by cleaning': 0,
    'records moved while a member was out': 0,
    'segments plugged': 0,
    'segments plugged while a member was out': 0,
    'segments plugged while a node learned': 0,
    'open segments merged': 0,
    'records removed as expired': 0,
    'records removed as expired while a member was out': 0,
    'values evicted': 0,
    'values evicted while a member was out': 0,
    'segments released': 0,
    'segments released while a member was out': 0,
  };

  constructor(cluster: EccCluster) {
    this.cluster = cluster;
  }

  counts(): Readonly<Record<string, number>> {
    return { ...this.known };
  }

  /** Called when the first node considers the entry committed. */
  onCommitted(groupId: number, entry: Uint8Array): void {
    const { known } = this;
    const group = groupOf(this.cluster.map, groupId);
    const isDegraded = group !== undefined && group.inSync.length < group.holders.length;
    if (isDegraded) known['entries committed while a member was out']++;
    const isLearning = group !== undefined && group.joining.length > 0;
    if (isLearning) known['entries committed while a node learned']++;
    const { largeValues } = visitEntry(entry, {
      move: () => {
        known['records moved by cleaning']++;
        if (isDegraded) known['records moved while a member was out']++;
      },
      plug: () => {
        known['segments plugged']++;
        if (isDegraded) known['segments plugged while a member was out']++;
        if (isLearning) known['segments plugged while a node learned']++;
      },
      drop: () => known['open segments merged']++,
      remove: (records, reason) => {
        if (reason === 'evict') known['values evicted']++;
        if (reason === 'evict' && isDegraded) known['values evicted while a member was out']++;
        if (reason !== 'expire') return;
        known['records removed as expired'] += records.count;
        if (isDegraded) known['records removed as expired while a member was out'] += records.count;
      },
      release: () => {
        known['segments released']++;
        if (isDegraded) known['segments released while a member was out']++;
      },
    });
    if (largeValues > 0) known['entries of partitions with large values']++;
  }
}
