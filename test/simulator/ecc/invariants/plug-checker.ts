/**
 * Checks I156 at the primaries: what each plug takes as its target and changes in it, and that the predecessor is served
 * until every member has applied the plug. parity-checker.ts and state-checker.ts verify what the other members make of it.
 */
import { dataShardOf } from '../../../../src/actors/recovery/range-reads.js';
import { bytesEqual } from '../../../../src/base/bytes.js';
import { THRESHOLDS } from '../../../../src/base/thresholds.js';
import {
  groupOf,
  type GroupMember,
  inSyncMember,
  kOf,
  membersOf,
} from '../../../../src/core/cluster/map/cluster-map.js';
import { visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import type { GroupReplica } from '../../../../src/core/replication/group-replica.js';
import type { Primary } from '../../../../src/core/replication/primary.js';
import { EntryRecorder } from '../../../../src/core/replication/recorded-store.js';
import type { Plug } from '../../../../src/core/store/holes/plug.js';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';
import { RecordView } from '../../../../src/core/store/segments/record.js';
import type { Segment } from '../../../../src/core/store/segments/segment.js';
import { type EccCluster, processOf } from '../ecc-cluster.js';
import type { EccProcess, PartitionView } from '../ecc-process.js';
import type { SegmentFlips } from '../segment-flips.js';

/** A plug that some member may not have applied. */
interface PendingPlug {
  readonly index: number;
  readonly checksum: number;
  /** The predecessor's. */
  readonly bytes: Uint8Array;
  /** The members of its time, which include the primary, that had not applied it at the last check. */
  lagging: readonly GroupMember[];
}

interface Watched {
  readonly proc: EccProcess;
  readonly partition: PartitionView;
  /** By the number of the target. */
  readonly pending: Map<number, PendingPlug>;
}

interface StoredRecord {
  readonly bytes: Uint8Array;
  readonly expiresAtMs: number;
}

export interface PlugCheckerDeps {
  readonly cluster: EccCluster;
  readonly segmentFlips: SegmentFlips;
  /** Called each time that a member has applied a plug. */
  readonly onStripeChanged: (group: number, number: number) => void;
}

export class PlugChecker {
  private readonly deps: PlugCheckerDeps;
  private readonly watched = new Map<Primary, Watched>();
  private readonly watchedCopies = new WeakSet<GroupReplica>();

  constructor(deps: PlugCheckerDeps) {
    this.deps = deps;
  }

  /** Runs after each event-loop iteration of the node. */
  check(proc: EccProcess, partitions: readonly PartitionView[]): void {
    for (const partition of partitions) {
      const primary = partition.replica.primary(partition.position);
      if (primary?.serving === true && !this.watched.has(primary))
        this.watch(primary, { proc, partition, pending: new Map() });
    }
    for (const [primary, watched] of this.watched) {
      const { group, position } = watched.partition;
      const isPrimary = watched.proc.thread.alive && watched.proc.replicas.get(group)?.primary(position) === primary;
      if (!isPrimary) this.watched.delete(primary);
      else
        for (const [number, plug] of watched.pending) this.checkPending(watched, number, plug, watched.proc === proc);
    }
  }

  /** The store passes to a replica or to a retained copy, and neither frees predecessors. */
  private watchResignation(primary: Primary, watched: Watched): void {
    const resign = primary.resign.bind(primary);
    primary.resign = () => {
      resign();
      for (const { segment } of watched.partition.state.store.predecessors.all())
        this.fail(watched, segment.number, 'a: only a primary keeps predecessors');
    };
  }

  /** A former primary that applies the rest of its log cannot know which version of a target the shards have. */
  private watchRetainedCopy(watched: Watched): void {
    const { proc, partition } = watched;
    const { replica, position } = partition;
    if (this.watchedCopies.has(replica) || replica.parity !== undefined) return;
    this.watchedCopies.add(replica);
    const { retained } = replica['roles'];
    const giveUpReplay = retained.giveUpReplay.bind(retained);
    retained.giveUpReplay = () => {
      const versions: (readonly [number: number, checksum: number])[] = [];
      for (const { log, appliedIndex } of retained.offer(position) === undefined ? [] : retained.states)
        for (const { bytes } of log.slice(appliedIndex + 1, log.lastIndex, Infinity))
          visitEntry(bytes, {
            plug: ({ target, checksum, successorChecksum }) =>
              versions.push([target, checksum], [target, successorChecksum]),
          });
      giveUpReplay();
      for (const [number, checksum] of versions) {
        const isKept = replica.shardsOf(number).data.some((shard) => shard.checksum === checksum);
        if (!isKept && !this.deps.segmentFlips.hasHit(proc, partition.group, number))
          this.fail(watched, number, 'e: a retained copy has both versions of the target of a pending plug');
      }
    };
  }

  /** Only the moment of the command shows which records were live. */
  private watch(primary: Primary, watched: Watched): void {
    const recorder = primary.store.commands;
    if (!(recorder instanceof EntryRecorder)) throw new TypeError('a primary records its commands');
    const { table } = watched.partition.state.store;
    const execute = recorder.plug.bind(recorder);
    this.watched.set(primary, watched);
    this.watchResignation(primary, watched);
    this.watchRetainedCopy(watched);
    recorder.plug = (plug) => {
      const target = table.get(plug.target);
      const { checksum, length, currentBlock } = target;
      const bytes = target.bytes.slice(0, length);
      if (primary.isActing) this.fail(watched, plug.target, 'f: only a data holder issues plugs');
      this.checkConditions(watched, plug.target);
      this.checkTarget(watched, target);
      const expected = recordsAfter(plug, table.get(plug.source), target);
      execute(plug);
      const successor = table.get(plug.target);
      if (successor === target || successor.currentBlock === currentBlock || successor.length !== length)
        this.fail(watched, plug.target, 'a successor is a new segment of the same length');
      if (!areSame(liveRecordsOf(successor), expected))
        this.fail(watched, plug.target, 'a successor has the live records of its predecessor and the plugged ones');
      const index = watched.partition.state.log.lastIndex + recorder.pieceCount + 1;
      const group = watched.proc.group(watched.partition.group);
      const lagging = group === undefined ? [] : membersOf(group, kOf(group), watched.partition.position);
      watched.pending.set(plug.target, { index, checksum, bytes, lagging });
    };
  }

  private checkConditions(watched: Watched, number: number): void {
    const { proc, partition } = watched;
    // A plug may follow a promotion within the same batch of events, after which `proc.map` changes.
    const { joining, inSync, holders } = partition.replica['group'];
    if (joining.length > 0 || inSync.length < holders.length)
      this.fail(watched, number, 'c: there is no plug while a holder is out of sync');
    if (proc.memory?.rules.reusesHoles === false) this.fail(watched, number, 'there is no plug under `reuse-holes no`');
  }

  private checkTarget(watched: Watched, target: Segment): void {
    const { number, bytes, length, checksum, liveBytes, beforeDrop } = target;
    const unapplied = [...watched.pending].filter(([, plug]) => this.laggingOf(watched, plug).length > 0);
    if (unapplied.some(([other]) => other === number))
      this.fail(watched, number, 'a: a number is plugged again only when all members have applied its last plug');
    const { maxPredecessors } = THRESHOLDS;
    if (unapplied.length >= maxPredecessors) this.fail(watched, number, `a: at most ${maxPredecessors} predecessors`);
    if (hashBytes(bytes, length, 0) !== checksum) this.fail(watched, number, 'b: a target matches its checksum');
    if (liveBytes === 0) this.fail(watched, number, 'b: a target has live records');
    if (beforeDrop !== undefined) this.fail(watched, number, 'c: a segment that a backup has yet to send is no target');
    if (target['block']?.loan !== undefined)
      this.fail(watched, number, 'c: a segment that an image has borrowed is no target');
  }

  private checkPending(watched: Watched, number: number, plug: PendingPlug, hasPrimaryRun: boolean): void {
    const { proc, partition, pending } = watched;
    const lagging = this.laggingOf(watched, plug);
    if (lagging.length < plug.lagging.length) this.deps.onStripeChanged(partition.group, number);
    plug.lagging = lagging;
    if (lagging.length === 0) return void pending.delete(number);
    if (!hasPrimaryRun) return;
    const served = partition.replica.shardsOf(number).data.find(({ checksum }) => checksum === plug.checksum);
    // The predecessor is computed from the successor, with any bit that has flipped there.
    const mayDiffer = this.deps.segmentFlips.hasHit(proc, partition.group, number);
    if (served === undefined || !(mayDiffer || bytesEqual(served.bytes, plug.bytes)))
      this.fail(watched, number, 'a: the predecessor is served until all members have applied the plug');
    if (dataShardOf(partition.state.store, { stripe: number, checksum: plug.checksum })?.checksum !== plug.checksum)
      this.fail(watched, number, 'a: range reads get the predecessor too');
  }

  /** A removed or dead member holds nothing that may be used. */
  private laggingOf({ partition: { group, position } }: Watched, { lagging, index }: PendingPlug): GroupMember[] {
    const { cluster } = this.deps;
    const newest = groupOf(cluster.map, group);
    return lagging.filter((member) => {
      if (newest === undefined || inSyncMember(newest, member.nodeId)?.incarnation !== member.incarnation) return false;
      return (processOf(cluster, member)?.state(group, position)?.appliedIndex ?? Infinity) < index;
    });
  }

  private fail({ proc, partition }: Watched, number: number, rule: string): void {
    const name = /^.:/.test(rule) ? `I156 ${rule}` : `I156: ${rule}`;
    this.deps.cluster.fail(name, `${proc.host}, segment ${number} of partition ${partition.name}`);
  }
}

/** Returns the live records that the successor must have, by offset. */
function recordsAfter(
  { records }: Plug,
  source: Segment,
  target: Segment,
): ReadonlyMap<number, StoredRecord> | undefined {
  const [kept, moved] = [liveRecordsOf(target), liveRecordsOf(source)];
  for (const { from, to } of records) {
    const record = moved?.get(from);
    if (record === undefined || kept?.has(to) !== false) return undefined;
    kept.set(to, record);
  }
  return kept;
}

/** Returns copies by offset, or undefined if the records do not fill the segment exactly. */
function liveRecordsOf(segment: Segment): Map<number, StoredRecord> | undefined {
  const records = new Map<number, StoredRecord>();
  const view = new RecordView();
  for (let offset = 0; offset < segment.length; offset += view.sizeBytes) {
    segment.read(offset, view);
    if (!view.endsWithin(segment.length)) return undefined;
    if (segment.isLive(offset))
      records.set(offset, {
        bytes: segment.bytes.slice(offset, offset + view.sizeBytes),
        expiresAtMs: view.expiresAtMs,
      });
  }
  return records;
}

function areSame(a: ReadonlyMap<number, StoredRecord> | undefined, b: typeof a): boolean {
  if (a === undefined || a.size !== b?.size) return false;
  return [...a].every(([offset, { bytes, expiresAtMs }]) => {
    const other = b.get(offset);
    return other?.expiresAtMs === expiresAtMs && bytesEqual(other.bytes, bytes);
  });
}
