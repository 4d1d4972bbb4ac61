/**
 * Checks I21: a dictionary is dropped only when no node that could become primary of a partition has a value compressed
 * with it. Any in-sync member could become primary, with the entries that its log has by then.
 */
import {
  droppedDictionaryCount,
  NO_DICTIONARIES,
  type Dictionaries,
} from '../../../../src/core/cluster/dictionaries/dictionaries.js';
import { groupOf, sameMember } from '../../../../src/core/cluster/map/cluster-map.js';
import { countByDictionary } from '../../compressed-records.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';

export class DictionaryChecker {
  private readonly cluster: EccCluster;
  /** The newest state that any node has applied. */
  private newest = NO_DICTIONARIES;
  private newestIndex = 0;

  constructor(cluster: EccCluster) {
    this.cluster = cluster;
  }

  get droppedCount(): number {
    return droppedDictionaryCount(this.newest);
  }

  get numbers(): readonly number[] {
    return this.newest.list.map(({ number }) => number);
  }

  onDictionaries(index: number, dictionaries: Dictionaries): void {
    if (index <= this.newestIndex) return;
    this.newestIndex = index;
    this.newest = dictionaries;
    // The check is immediate, because the values may happen to be recompressed later.
    for (const proc of this.cluster.incarnations) this.check(proc);
  }

  check(proc: EccProcess): void {
    const { next, list } = this.newest;
    if (next - 1 === list.length) return;
    for (const { name, group, position, replica, state } of proc.states()) {
      const now = groupOf(this.cluster.map, group);
      const isMember = now?.inSync.some((member) => sameMember(member, proc.self)) === true;
      if (!isMember || proc.group(group)?.epoch !== now.epoch) continue;
      const isWhole = replica.primary(position)?.serving === true || state.appliedIndex === state.log.lastIndex;
      if (!isWhole) continue;
      for (const number of countByDictionary(state.store).keys()) {
        if (number >= next || list.some((dictionary) => dictionary.number === number)) continue;
        this.cluster.fail(
          'I21: a dictionary goes when nothing needs it',
          `${proc.host} has values of partition ${name} that are packed with dictionary ${number}, which is dropped`,
        );
      }
    }
  }
}
