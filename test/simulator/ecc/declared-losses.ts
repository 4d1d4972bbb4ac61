/**
 * Handles runs that deliberately exceed the fault tolerance: more nodes of a group lose their memory at the same time
 * than parity can cover. Such a run continues, with these checks (docs/internals/recovery.md):
 *
 * - A loss is declared only for a group that has lost too many incarnations, and it increments the generation by one.
 * - No key is reported missing before the declaration. In the history, every key of a partition whose holder is lost
 *   may disappear from the declaration until the group is fully redundant again. Keys of other partitions may not, and
 *   no read may return a value that was not there.
 * - Once the group is fully redundant, every sealed segment can again be rebuilt from any k members
 *   (decodability-checker.ts). Until then some may be missing.
 */
import { slotOf } from '../../../src/base/slots.js';
import {
  type ClusterMap,
  type Group,
  groupOf,
  kOf,
  neededMembers,
  sameMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import { slotTableOf } from '../../../src/core/cluster/map/slot-table.js';
import type { KvResult } from '../../checker/kv-model.js';
import type { OperationHandle } from '../../checker/recorder.js';
import { atLeader, pause, reportDefect } from '../administrator.js';
import { HASH_KEYS, historyKeysOf } from '../hashes.js';
import type { World } from '../world.js';
import { survivorsOf, type EccCluster } from './ecc-cluster.js';
import type { MapChange } from './invariants/map-checker.js';

const POLL_INTERVAL_MS = 250;

export class DeclaredLosses {
  private readonly world: World;
  private readonly cluster: EccCluster;
  private readonly keys: readonly string[];
  /** The keys that may disappear, for each group that is not yet fully redundant again. */
  private readonly open = new Map<number, OperationHandle<KvResult>[]>();
  /** The functions that end the disturbances of those groups. */
  private readonly disturbances = new Map<number, () => void>();
  private declared = 0;
  private restartedEmpty = 0;
  private recovered = 0;

  constructor(world: World, cluster: EccCluster, keys: readonly string[]) {
    this.world = world;
    this.cluster = cluster;
    this.keys = keys;
  }

  onMapChange({ command, before, after }: MapChange): void {
    if (command.type !== 'accept-loss' && command.type !== 'cold-start') return;
    for (const group of after.groups) {
      const earlier = groupOf(before, group.id);
      if (earlier !== undefined && earlier.epoch !== group.epoch) this.onDeclared(earlier, group, after);
    }
  }

  get hasDeclared(): boolean {
    return this.declared > 0;
  }

  /** Returns whether the group has recovered from its loss. */
  isOver({ id }: Group): boolean {
    return !this.open.has(id);
  }

  /** Returns whether all members are in sync and no segment is missing. */
  onRecovered({ id }: Group): void {
    for (const loss of this.open.get(id) ?? []) loss.done({ type: 'lose' }, this.world.time.nowMs);
    if (this.open.delete(id)) this.recovered++;
    this.disturbances.get(id)?.();
    this.disturbances.delete(id);
  }

  /** Acts as an operator who declares every loss from now on. It never rejects. */
  async acceptAll(): Promise<void> {
    for (;;) {
      await pause(this.world, POLL_INTERVAL_MS);
      try {
        await atLeader(this.world, (control) =>
          control.acceptLosses(control.previewLosses().map(({ group, epoch }) => ({ group, epoch }))),
        );
      } catch (error) {
        if (reportDefect(this.world, error)) return;
      }
    }
  }

  counts(): Readonly<Record<string, number>> {
    return {
      'losses declared': this.declared,
      'partitions that began empty': this.restartedEmpty,
      'groups whole again after a loss': this.recovered,
    };
  }

  private onDeclared(before: Group, after: Group, map: ClusterMap): void {
    const what = `group ${after.id}, epoch ${after.epoch}`;
    this.declared++;
    if (!this.disturbances.has(after.id)) this.disturbances.set(after.id, this.world.disturbances.begin());
    const living = survivorsOf(this.cluster, before).length;
    if (living >= (before.isSalvaging === true ? kOf(before) : neededMembers(before, kOf(before)))) {
      this.cluster.fail('only what is lost is declared lost', `${what}: ${living} members live`);
    }
    if (after.lossGeneration !== before.lossGeneration + 1) {
      this.cluster.fail('a loss is reported', `${what}: generation ${after.lossGeneration}`);
    }
    this.restartedEmpty += after.logStarts.filter((start, position) => start !== before.logStarts[position]).length;
    const isKept = (position: number): boolean =>
      before.inSync.some(
        (member) =>
          member.nodeId === before.holders[position] && after.inSync.some((other) => sameMember(other, member)),
      );
    const { nowMs } = this.world.time;
    const lost = [...this.keys, ...HASH_KEYS].filter((key) => {
      const name = slotTableOf(map).ownerOf(slotOf(Buffer.from(key, 'latin1')));
      return name?.group === after.id && !isKept(name.position);
    });
    const lose = (key: string): OperationHandle<KvResult> =>
      this.world.history.invoke('loss', { key, input: { type: 'lose' } }, nowMs);
    const handles = lost.filter((key) => !HASH_KEYS.includes(key)).map(lose);
    this.open.set(after.id, [...(this.open.get(after.id) ?? []), ...handles]);
    // A hash is removed when a request first needs a lost part of it, however late that is.
    for (const hash of lost) if (HASH_KEYS.includes(hash)) historyKeysOf(hash).forEach(lose);
  }
}

/** Returns the names of the partitions that the change rolls back to retained copies. */
export function rolledBackBy({ command, before }: MapChange): readonly string[] {
  if (command.type !== 'accept-loss') return [];
  const promoted = groupOf(before, command.group)?.joining.filter(
    ({ joinIndex }) => command.rollBack?.joinIndexes.includes(joinIndex) === true,
  );
  return (promoted ?? []).flatMap(({ orphans = [] }) => orphans.map((position) => `${command.group}.${position}`));
}
