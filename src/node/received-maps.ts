/**
 * Restores the identity of what is unchanged in the maps that arrive from the control thread, each as a fresh copy. The
 * main thread skips a map or a group that is the same object as before, so a change costs only the groups that it names.
 */
import { isDeepStrictEqual } from 'node:util';
import { type ClusterMap, EMPTY_MAP, groupOf } from '../core/cluster/map/cluster-map.js';

export class ReceivedMaps {
  private last: ClusterMap = EMPTY_MAP;

  /** Returns a map that equals `copy`. */
  take(copy: ClusterMap): ClusterMap {
    const { last } = this;
    const groups = copy.groups.map((group) => {
      const known = groupOf(last, group.id);
      return known !== undefined && isDeepStrictEqual(known, group) ? known : group;
    });
    const map = { ...copy, groups };
    if (!isDeepStrictEqual(last, map)) this.last = map;
    return this.last;
  }
}
