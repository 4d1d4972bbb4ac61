/**
 * Checks that an equal applied index implies equal state: a partition's index, segment table and segments, and on
 * parity holders the contributions. This covers I12: a learner that has come in sync is compared like any other member,
 * at every index for as long as its group has a learner.
 */
import { groupOf } from '../../../../src/core/cluster/map/cluster-map.js';
import type { PartitionState } from '../../../../src/core/replication/partition-state.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccProcess, PartitionView } from '../ecc-process.js';

/** Without a learner, states are compared at every multiple of this index. */
const HASH_EVERY = 4;
/** After a member has come in sync, states are compared at every index for this long. */
const FULL_CHECK_MS = 500;

interface Known {
  readonly host: string;
  readonly hash: string;
}

export class StateChecker {
  private readonly cluster: EccCluster;
  private readonly known = new Map<string, Known>();
  private readonly lastChecked = new WeakMap<PartitionState, number>();
  /** By group: until when states are compared at every index. */
  private readonly fullCheckUntilMs = new Map<number, number>();
  private compared = 0;

  constructor(cluster: EccCluster) {
    this.cluster = cluster;
  }

  /** States that were compared with one known before. */
  get comparisons(): number {
    return this.compared;
  }

  check(proc: EccProcess, partitions: readonly PartitionView[]): void {
    for (const partition of partitions) {
      const { state } = partition;
      if (this.lastChecked.get(state) === state.appliedIndex || !isComparable(partition)) continue;
      this.lastChecked.set(state, state.appliedIndex);
      const isDue = state.appliedIndex % HASH_EVERY === 0 || this.isWatched(partition.group);
      if (isDue) this.compare(proc, partition);
    }
  }

  /** Whether every state is compared, at any index. */
  checkAll(proc: EccProcess): void {
    for (const partition of proc.states()) if (isComparable(partition)) this.compare(proc, partition);
  }

  /**
   * Checks the rollbacks of a node that is about to be deposed: each must restore the state that the members have had at
   * its commit index. The node is out of sync by then, so `check` would see a mistake only if it outlasted the resync.
   */
  watchRollbacks(proc: EccProcess, forMs: number): void {
    for (const partition of proc.served()) {
      const { name, group, position, replica, state } = partition;
      const primary = replica.primary(position);
      if (primary === undefined) continue;
      this.fullCheckUntilMs.set(group, this.cluster.nowMs + forMs);
      if (isComparable(partition)) this.compare(proc, partition);
      const { lossGeneration } = replica['group'];
      const resign = primary.resign.bind(primary);
      primary.resign = () => {
        resign();
        // After a loss, the same index may name another state.
        if (groupOf(this.cluster.map, group)?.lossGeneration !== lossGeneration) return;
        const key = `${name}@${state.appliedIndex}`;
        const [known, hash] = [this.known.get(key), hashOf(state)];
        if (known !== undefined && known.hash !== hash)
          this.cluster.fail('a rollback restores the committed state', `${proc.host} has ${hash} at ${key}`);
      };
    }
  }

  /** Forgets the states of undone entries, whose indexes will be reused. */
  undoAfter(name: string, index: number): void {
    for (const key of this.known.keys()) {
      if (key.startsWith(`${name}@`) && Number(key.slice(name.length + 1)) > index) this.known.delete(key);
    }
  }

  private compare({ host }: EccProcess, { name, position, state, replica }: PartitionView): void {
    const key = `${name}@${state.appliedIndex}`;
    const hash = hashOf(state);
    const known = this.known.get(key);
    if (known === undefined) this.known.set(key, { host, hash });
    else {
      this.compared++;
      if (known.hash !== hash) {
        const what = `${host} has ${hash} at ${key}, ${known.host} has ${known.hash}`;
        this.cluster.fail('equal applied index, equal state', what);
      }
    }
    if (replica.parity === undefined) return;
    const owed = [...replica.parity.owed(), ...replica.parity.discarded.all()].filter(
      (segment) => segment.position === position,
    );
    const listings = [
      ...replica.parity.listings(position),
      ...owed.map(({ number, checksum }) => ({ number, checksum })),
    ];
    const folded = JSON.stringify(listings.sort((a, b) => a.number - b.number));
    const sealed = JSON.stringify(state.store.sealedListings());
    if (folded !== sealed) {
      this.cluster.fail(
        'what is sealed is folded, owed or discarded',
        `${host} at ${key}: sealed ${sealed}, folded ${folded}`,
      );
    }
  }

  private isWatched(id: number): boolean {
    const { map, nowMs } = this.cluster;
    if ((groupOf(map, id)?.joining.length ?? 0) > 0) this.fullCheckUntilMs.set(id, nowMs + FULL_CHECK_MS);
    return nowMs <= (this.fullCheckUntilMs.get(id) ?? 0);
  }
}

function hashOf({ store, notes }: PartitionState): string {
  return [hashOfPartition(store), ...[...notes.all.keys()].sort()].join(' ');
}

/**
 * A learner's store lacks the segments that have not arrived, and a primary's is ahead of its applied index while
 * entries are uncommitted.
 */
function isComparable({ replica, position, state }: PartitionView): boolean {
  if (!replica.isInSync) return false;
  return (replica.primary(position)?.lastIndex ?? state.appliedIndex) === state.appliedIndex;
}
