/**
 * Tracks the groups that cannot serve because too few members are up (cluster/loss/loss-plan.ts), as last reported by
 * the Raft leader, and turns that into request errors. The error is NOT_ENOUGH_NODES while a missing member may return,
 * and DATA_LOSS once it cannot. Such a group has no failover, so letting a request wait is futile.
 *
 * A report applies to one epoch. A newer epoch in the map voids it.
 */
import { DcacheError } from '../../base/errors.js';
import type { UnavailableGroup } from '../../core/cluster/leases/heartbeat.js';
import {
  type ClusterMap,
  EMPTY_MAP,
  type Group,
  type GroupMember,
  groupOf,
  kOf,
  membersOf,
  type PartitionName,
  primaryOf,
} from '../../core/cluster/map/cluster-map.js';

export class UnavailableGroups {
  private map: ClusterMap = EMPTY_MAP;
  private reported: readonly UnavailableGroup[] = [];

  onMap(map: ClusterMap): void {
    this.map = map;
  }

  onUnavailableGroups(groups: readonly UnavailableGroup[]): void {
    this.reported = groups;
  }

  /** Whether any group is reported. Otherwise none of the queries here returns an error. */
  get isAnyReported(): boolean {
    return this.reported.length > 0;
  }

  /** The lost groups, in ascending order. */
  get lostGroups(): readonly number[] {
    return this.current.filter(({ isLost }) => isLost).map(({ group }) => group);
  }

  /** The error of any unavailable group, preferring one that is lost. */
  get worst(): DcacheError | undefined {
    const { current } = this;
    const worst = current.find(({ isLost }) => isLost) ?? current[0];
    return worst && errorOf(worst);
  }

  /** Returns the error if the partition cannot be served because its primary is down. */
  withoutPrimary({ group, position }: PartitionName): DcacheError | undefined {
    return this.ofGroup(group, (known) => {
      const primary = primaryOf(known, position);
      return primary === undefined ? [] : [primary];
    });
  }

  /** Returns the error if writes to the partition cannot commit because a member is down. */
  withoutMember({ group, position }: PartitionName): DcacheError | undefined {
    return this.ofGroup(group, (known) => membersOf(known, kOf(known), position));
  }

  /** Returns the error if the group's segments cannot be rebuilt now. */
  withoutShards(group: number): DcacheError | undefined {
    return this.ofGroup(group, ({ inSync }) => inSync);
  }

  private get current(): readonly UnavailableGroup[] {
    return this.reported.filter(({ group, epoch }) => groupOf(this.map, group)?.epoch === epoch);
  }

  private ofGroup(id: number, affected: (group: Group) => readonly GroupMember[]): DcacheError | undefined {
    if (this.reported.length === 0) return undefined; // This runs for every request.
    const group = groupOf(this.map, id);
    const unavailable = this.current.find((reported) => reported.group === id);
    if (group === undefined || unavailable === undefined) return undefined;
    const down = new Set([...unavailable.over, ...unavailable.silent]);
    return affected(group).some(({ nodeId }) => down.has(nodeId)) ? errorOf(unavailable) : undefined;
  }
}

function errorOf({ group, over, silent, isLost }: UnavailableGroup): DcacheError {
  if (isLost) {
    const lostMessage = `${listed(over)} cannot recover the data that ${over.length === 1 ? 'it' : 'they'} held`;
    const remedy =
      '`dcache cluster recover --accept-data-loss` shows what can be kept, and continues without the rest, ' +
      'and --roll-back uses older copies if there are any';
    const first = silent.length === 0 ? '' : `bring back ${listed(silent)} first if you can; `;
    const what = `group ${group} has lost more shards than its parity tolerates: ${lostMessage}`;
    return new DcacheError('DATA_LOSS', `${what}; ${first}${remedy}`);
  }
  // A node that sends no heartbeats may be running, so the advice is never to start it.
  const waits = `group ${group} is waiting for ${listed(silent)}: too few of its in-sync nodes respond`;
  return new DcacheError('NOT_ENOUGH_NODES', `${waits}; see \`dcache cluster recover\``);
}

/** Formats names as "n1, n2 and n3". */
export function listed(names: readonly string[]): string {
  const last = names.at(-1) ?? 'nobody';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}
