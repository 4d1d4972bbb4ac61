/**
 * Checks the migrations of a reshape (docs/internals/reshaping.md):
 *
 * - I71: at any instant in true time, at most one partition can serve a slot, and no source serves at the switch.
 * - I72: at the switch, the target has the keys of its sources, with the same versions, expiry times and values.
 * - I73: a migration begins only with all holders that are not gone, and switches only what is durable.
 * - I74: at the switch, no source has an intent, and every target has the commit records of its sources.
 * - I75: the key count of a serving partition is that of the records in its own slots.
 */
import { crc32 } from 'node:zlib';
import { decodeRecord } from '../../../../src/actors/ecc/transactions/records.js';
import { toLatin1 } from '../../../../src/base/bytes.js';
import { overlap, slotOf, type SlotRange } from '../../../../src/base/slots.js';
import {
  type ClusterMap,
  groupOf,
  type PartitionName,
  primaryOf,
} from '../../../../src/core/cluster/map/cluster-map.js';
import { ownedSlots, shareOfSlots } from '../../../../src/core/cluster/map/slot-table.js';
import { missingHolders, sourcesOf, targetOf } from '../../../../src/core/cluster/reshape/reshape.js';
import { isTransactionNote } from '../../../../src/core/replication/notes.js';
import type { Primary } from '../../../../src/core/replication/primary.js';
import { FIRST_TAG, IndexCursor } from '../../../../src/core/store/index/hash-index.js';
import { offsetOf, segmentOf } from '../../../../src/core/store/segments/layout.js';
import { isHead, isKeyRecord, RecordView } from '../../../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import type { Coverage } from '../../coverage.js';
import { type EccCluster, processOf } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';
import type { MapChange } from './map-checker.js';

export interface MigrationCheckerDeps {
  readonly cluster: EccCluster;
  readonly reach: Coverage;
  /** See `LeaseChecker`. */
  readonly areLeasesReliable: boolean;
  /** Whether records may have flipped bits or be lost, so that they cannot be compared or counted. */
  mayBeCorrupt(): boolean;
}

export class MigrationChecker {
  private readonly deps: MigrationCheckerDeps;

  constructor(deps: MigrationCheckerDeps) {
    this.deps = deps;
  }

  onMapChange({ command, before, after }: MapChange): void {
    const { cluster, reach } = this.deps;
    const [earlier, later] = [before.reshape?.migration, after.reshape?.migration];
    if (
      command.type === 'begin-migration' &&
      before.groups.some(
        (group) =>
          group.joining.length > 0 || missingHolders(group).some((holder) => command.absent?.includes(holder) !== true),
      )
    )
      cluster.fail('I73: a migration begins with full redundancy', `target ${command.target}`);
    if (command.type === 'switch-slots') this.checkSwitch(before);
    else if (earlier !== undefined && later === undefined) reach.count('migrations aborted');
    else if (earlier?.phase === 'fenced' && later?.phase === 'copying') reach.count('fences lifted');
    if (before.reshape !== undefined && after.reshape === undefined) reach.count('reshapes finished');
  }

  /** Runs after each event. Nodes that divide the slots alike are covered by I4. */
  checkOwners(): void {
    const { cluster, areLeasesReliable } = this.deps;
    const { incarnations, map } = cluster;
    if (!areLeasesReliable || incarnations.every((proc) => proc.map.history?.version === map.history?.version)) return;
    const served: { readonly what: string; readonly slots: SlotRange }[] = [];
    for (const proc of incarnations) {
      for (const { name, group, position } of proc.served()) {
        const slots = slotsOf(proc.map, { group, position });
        if (slots === undefined || !proc.leaseHeldFor(group)) continue;
        const what = `${name} on ${proc.host}`;
        const other = served.find((each) => overlap(each.slots, slots) !== undefined);
        if (other !== undefined) cluster.fail('I71: one partition serves a slot', `${what} and ${other.what}`);
        served.push({ what, slots });
      }
    }
  }

  checkCounts(proc: EccProcess): void {
    if (proc.map.history === undefined || this.deps.mayBeCorrupt()) return;
    for (const { name, group, position, replica } of proc.served()) {
      const store = replica.primary(position)?.store;
      if (store === undefined || group === targetOf(proc.map)?.id || store.partition.table.droppedCount > 0) continue;
      const slots = slotsOf(proc.map, { group, position });
      const counted = slots === undefined ? 0 : keysIn(store, slots).length;
      if (store.values.keyCount !== counted)
        this.deps.cluster.fail('I75: key counts are exact', `${name} reports ${store.values.keyCount} of ${counted}`);
    }
  }

  private checkSwitch(map: ClusterMap): void {
    const { cluster, reach } = this.deps;
    const target = targetOf(map);
    if (target === undefined) return;
    for (const source of sourcesOf(map)) {
      const from = this.primaryOf(map, source);
      const what = `source ${source.group}.${source.position}`;
      if (from === undefined) continue;
      if (from.serving) cluster.fail('I71: no source serves at the switch', what);
      if (from.durableIndex < from.lastIndex) cluster.fail('I73: a switch moves what is durable', what);
      const notes = [...from.notes.all].filter(([name]) => isTransactionNote(name));
      if (notes.some(([, { bytes }]) => decodeRecord(bytes).type === 'intent'))
        cluster.fail('I74: no source has an intent at the switch', what);
      for (const position of target.acting.keys()) {
        const slots = overlap(source, shareOfSlots(map, target, position));
        const to = this.primaryOf(map, { group: target.id, position });
        if (slots === undefined || to === undefined) continue;
        const pair = `${what}, target ${target.id}.${position}`;
        if (to.durableIndex < to.lastIndex) cluster.fail('I73: a switch moves what is durable', pair);
        if (notes.some(([name]) => !to.notes.all.has(name))) cluster.fail('I74: commit records move too', pair);
        // An acting primary may have dropped rebuilt segments since its fence.
        if (this.deps.mayBeCorrupt() || from.store.partition.table.droppedCount > 0) continue;
        const [sent, received] = [new Set(keysIn(from.store, slots)), new Set(keysIn(to.store, slots))];
        const [missing, extra] = [
          [...sent].find((key) => !received.has(key)),
          [...received].find((key) => !sent.has(key)),
        ];
        if (missing !== undefined || extra !== undefined)
          cluster.fail('I72: the target has the records of its sources', `${pair} lacks ${missing}, and has ${extra}`);
        reach.count('targets compared with their sources');
      }
    }
  }

  /** Returns undefined if the primary has ended since its report. */
  private primaryOf(map: ClusterMap, { group: id, position }: PartitionName): Primary | undefined {
    const group = groupOf(map, id);
    const member = group && primaryOf(group, position);
    return member && processOf(this.deps.cluster, member)?.replicas.get(id)?.primary(position);
  }
}

function slotsOf(map: ClusterMap, { group: id, position }: PartitionName): SlotRange | undefined {
  const group = groupOf(map, id);
  return group && ownedSlots(map, group, position);
}

/** Describes each key of those slots that is not flushed. A head's value names its run, which differs between stores. */
function keysIn({ partition, clockOffsetMs }: SegmentStore, { first, last }: SlotRange): readonly string[] {
  const { index, table, liveFrom } = partition;
  const found: string[] = [];
  const [cursor, view] = [new IndexCursor(), new RecordView()];
  for (let more = index.seek(cursor, FIRST_TAG); more; more = index.advance(cursor)) {
    table.get(segmentOf(cursor.location)).read(offsetOf(cursor.location), view);
    const slot = slotOf(view.key());
    if (!isKeyRecord(view.kind) || view.version < liveFrom || slot < first || slot > last) continue;
    const expiresAtMs = view.expiresAtMs && view.expiresAtMs - clockOffsetMs;
    found.push(
      [toLatin1(view.key()), view.version, expiresAtMs, isHead(view.kind) ? 'head' : crc32(view.value())].join(),
    );
  }
  return found;
}
