/**
 * Checks I9: a primary frees the bytes and the number of a released or dropped segment only after every member has
 * applied that command. It inspects every primary after every event-loop iteration of its node. A segment whose release
 * had begun and that is now gone was freed in that iteration.
 *
 * Checks I147: a member has discarded only empty segments, and no longer has one in a shard once its discard is logged.
 */
import { groupOf, inSyncMember, kOf, membersOf, sameMember } from '../../../../src/core/cluster/map/cluster-map.js';
import { visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import type { PartitionState } from '../../../../src/core/replication/partition-state.js';
import { processOf, type EccCluster } from '../ecc-cluster.js';
import type { EccProcess, PartitionView } from '../ecc-process.js';

interface Releasing {
  readonly serial: number;
  /** The index of the entry that releases it. */
  readonly index: number;
}

export class ReleaseChecker {
  private readonly cluster: EccCluster;
  /** By number of the segment, at primaries. */
  private readonly releasing = new WeakMap<PartitionState, Map<number, Releasing>>();
  private freed = 0;

  constructor(cluster: EccCluster) {
    this.cluster = cluster;
  }

  /** Segments that were freed while their primary was watched. */
  get releases(): number {
    return this.freed;
  }

  /** Runs after each event-loop iteration of the node. */
  check(proc: EccProcess, partitions: readonly PartitionView[]): void {
    for (const partition of partitions) {
      const { replica, position, state } = partition;
      if (replica.primary(position) === undefined) this.releasing.delete(state);
      else this.checkPrimary(proc, partition);
      if (replica.isInSync) this.checkDiscards(proc, partition);
    }
  }

  private checkDiscards({ host }: EccProcess, { replica, position, name, state }: PartitionView): void {
    const { parity } = replica;
    if (parity === undefined) return;
    const { log, store, appliedIndex } = state;
    const fail = (invariant: string, number: number): void =>
      this.cluster.fail(`I147: ${invariant}`, `${host}, segment ${number} of partition ${name}`);
    for (const { number, liveBytes } of store.table.all())
      if (liveBytes > 0 && parity.discarded.checksumOf(position, number) !== undefined)
        fail('only empty segments are discarded', number);
    const discard = (number: number, checksum: number): void => {
      if (parity.has(position, number, checksum))
        fail('no member has a segment that is released without bytes', number);
    };
    for (const { bytes } of log.slice(appliedIndex + 1, log.lastIndex, Infinity)) visitEntry(bytes, { discard });
  }

  private checkPrimary(proc: EccProcess, partition: PartitionView): void {
    const { state } = partition;
    const { table } = state.store;
    const known = this.releasing.get(state) ?? new Map<number, Releasing>();
    for (const [number, { serial, index }] of known) {
      const segment = table.maybe(number);
      if (segment?.state === 'releasing' && segment.serial === serial) continue;
      known.delete(number);
      const isRolledBack = segment?.serial === serial;
      if (!isRolledBack) this.onFreed(proc, partition, number, index);
    }
    for (const { number, serial, state: phase } of table.all()) {
      if (phase !== 'releasing' || known.has(number)) continue;
      const index = releaseOf(state, number);
      if (index !== undefined) known.set(number, { serial, index });
    }
    this.releasing.set(state, known);
  }

  private onFreed(proc: EccProcess, { group: id, position, name }: PartitionView, number: number, index: number): void {
    this.freed++;
    const group = proc.group(id);
    const newest = groupOf(this.cluster.map, id);
    if (group === undefined || newest === undefined) return;
    for (const member of membersOf(group, kOf(group), position)) {
      if (sameMember(member, proc.self)) continue;
      // A removed or dead member holds nothing that may be used.
      if (inSyncMember(newest, member.nodeId)?.incarnation !== member.incarnation) continue;
      const applied = processOf(this.cluster, member)?.state(id, position)?.appliedIndex;
      if (applied === undefined || applied >= index) continue;
      const what = `${proc.host} has freed segment ${number} of partition ${name}, released at ${index}`;
      this.cluster.fail('I9: freed when every member has applied it', `${what}; ${member.nodeId} is at ${applied}`);
    }
  }
}

/** Index of the newest entry in the log that releases the segment. */
function releaseOf({ log }: PartitionState, number: number): number | undefined {
  for (let index = log.lastIndex; index >= log.firstIndex; index--) {
    const entry = log.entryAt(index);
    if (entry === undefined) return undefined;
    let found = false;
    const release = (segment: number): boolean => (found ||= segment === number);
    visitEntry(entry.bytes, { release, discard: release, drop: release });
    if (found) return index;
  }
  return undefined;
}
