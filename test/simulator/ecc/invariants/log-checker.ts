/**
 * Checks I5 and I6: every entry that a primary considers committed is in the log of every member, and committed entries
 * never change. It inspects every log after every event-loop iteration of its node, and every entry that a log
 * drops, because a partition's only member appends, commits and drops an entry within one iteration.
 */
import { crc32 } from 'node:zlib';
import {
  type ClusterMap,
  type GroupMember,
  groupOf,
  inSyncMember,
  kOf,
  membersOf,
  sameMember,
} from '../../../../src/core/cluster/map/cluster-map.js';
import type { PartitionImage } from '../../../../src/core/replication/group-image.js';
import type { LogEntry } from '../../../../src/core/replication/messages.js';
import type { PartitionLog } from '../../../../src/core/replication/partition-log.js';
import type { PartitionState } from '../../../../src/core/replication/partition-state.js';
import { processOf, type EccCluster } from '../ecc-cluster.js';
import type { EccProcess, PartitionView } from '../ecc-process.js';

interface Seen {
  /** Epoch and digest of the entry. */
  readonly digest: string;
  readonly bytes: Uint8Array;
}

interface PartitionHistory {
  /** The entries that were not applied at the last check, by index. */
  readonly seen: Map<number, Seen>;
  appliedIndex: number;
  /** The state at the last check. If none of it has changed, there is no new violation. */
  lastIndex: number;
  lastEntry: LogEntry | undefined;
  committedIndex: number;
  mapIndex: number;
  appliedMap: ClusterMap | undefined;
}

export class LogChecker {
  private readonly cluster: EccCluster;
  private readonly tracks = new WeakMap<PartitionState, PartitionHistory>();
  /** By partition: every committed entry, by index. */
  private readonly committed = new Map<string, Map<number, string>>();
  private readonly lastCommitted = new Map<string, number>();
  /** By partition and index. */
  private readonly committedAtMs = new Map<string, number>();
  /** The largest index that any member has declared durable, by partition. */
  private readonly durable = new Map<string, number>();
  /** The last index of each ended incarnation, by member and partition. */
  private readonly finalIndexes = new Map<string, number>();
  private readonly onCommitted: (partition: PartitionView, entry: Uint8Array, index: number) => void;
  private committedCount = 0;
  /** Called with each entry that a primary has logged and not yet committed. */
  onLogged: ((proc: EccProcess, partition: PartitionView, entry: Uint8Array) => void) | undefined;

  /**
   * @param onCommitted Called with each entry of a partition, in the iteration in which the first member considers it
   * committed.
   */
  constructor(cluster: EccCluster, onCommitted: (partition: PartitionView, entry: Uint8Array, index: number) => void) {
    this.cluster = cluster;
    this.onCommitted = onCommitted;
  }

  get entries(): number {
    return this.committedCount;
  }

  /** A primary without replicas commits and drops the entries of its image in the iteration in which it resumes. */
  onInherited(state: PartitionState): void {
    this.historyOf(state);
  }

  /** Runs after each event-loop iteration of the node. */
  check(proc: EccProcess, partitions: readonly PartitionView[]): void {
    for (const partition of partitions) this.checkPartition(proc, partition);
  }

  onEnded(proc: EccProcess): void {
    for (const { name, state } of proc.states()) this.finalIndexes.set(wordsOf(proc.self, name), state.log.lastIndex);
  }

  lastCommittedOf(name: string): number {
    return this.lastCommitted.get(name) ?? 0;
  }

  /** Returns the index up to which the image matches the committed entries. */
  lastCommittedIn(name: string, { appliedIndex, entries }: PartitionImage): number {
    const other = entries.findIndex((entry) => this.committed.get(name)?.get(entry.index) !== seenAs(entry).digest);
    return appliedIndex + (other < 0 ? entries.length : other);
  }

  /**
   * Undoes the entries after `index`.
   * @returns The time at which the first of them was committed.
   */
  undoAfter(name: string, index: number): number | undefined {
    const last = this.lastCommittedOf(name);
    const durable = this.durable.get(name) ?? 0;
    if (index < durable)
      this.cluster.fail('I32: nothing durable is undone', `${name}: ${index} of ${durable} are left`);
    if (last <= index) return undefined;
    for (let each = index + 1; each <= last; each++) this.committed.get(name)?.delete(each);
    this.lastCommitted.set(name, index);
    return this.committedAtMs.get(`${name}@${index + 1}`) ?? 0;
  }

  /** An operator has rolled the partition back, so its indexes will be used again. */
  reset(name: string): void {
    for (const known of [this.committed, this.lastCommitted, this.durable]) known.delete(name);
  }

  private checkPartition(proc: EccProcess, partition: PartitionView): void {
    const { state, name, replica, position } = partition;
    const track = this.historyOf(state);
    const { log } = state;
    const before = track.appliedIndex;
    // A learner's retained state counts all that it has as durable, also what no primary has declared so.
    if (replica.isInSync && log.durableIndex > (this.durable.get(name) ?? 0)) this.durable.set(name, log.durableIndex);
    if (track.appliedMap === proc.map && this.isUnchanged(partition, track)) return;
    for (let index = before + 1; index <= state.appliedIndex; index++) {
      const entry = log.entryAt(index);
      const known = entry === undefined ? track.seen.get(index) : seenAs(entry);
      track.seen.delete(index);
      if (known === undefined)
        this.cluster.fail('every applied entry was in the log', `${proc.host}: ${name}@${index}`);
      else if (this.commit(proc, name, index, known.digest)) this.onCommitted(partition, known.bytes, index);
    }
    track.appliedIndex = state.appliedIndex;
    for (let index = state.appliedIndex + 1; index <= log.lastIndex; index++) {
      const entry = log.entryAt(index);
      if (entry === undefined || track.seen.get(index)?.digest.startsWith(`${entry.epoch}:`) === true) continue;
      track.seen.set(index, seenAs(entry));
      if (replica.primary(position) !== undefined) this.onLogged?.(proc, partition, entry.bytes);
    }
    if (replica.primary(position) !== undefined && state.appliedIndex > before) {
      this.checkMembers(proc, partition);
      this.checkFormerMembers(proc, partition);
    }
    this.checkHolds(proc, partition, track);
    track.lastIndex = log.lastIndex;
    track.lastEntry = log.entryAt(log.lastIndex);
    track.committedIndex = this.lastCommitted.get(name) ?? 0;
    track.mapIndex = this.cluster.mapIndex;
    track.appliedMap = proc.map;
  }

  private isUnchanged({ state, name }: PartitionView, track: PartitionHistory): boolean {
    const { log } = state;
    return (
      track.appliedIndex === state.appliedIndex &&
      track.lastIndex === log.lastIndex &&
      track.lastEntry === log.entryAt(log.lastIndex) &&
      track.committedIndex === (this.lastCommitted.get(name) ?? 0) &&
      track.mapIndex === this.cluster.mapIndex
    );
  }

  /** A member that is in sync has everything that is committed: applied, or in its log as it was committed. */
  private checkHolds(
    proc: EccProcess,
    { group: id, position, name, state }: PartitionView,
    { seen }: PartitionHistory,
  ): void {
    const group = groupOf(this.cluster.map, id);
    const entries = this.committed.get(name);
    if (group === undefined || entries === undefined) return;
    if (inSyncMember(group, proc.self.nodeId)?.incarnation !== proc.self.incarnation) return;
    // A declared loss has made the node a member of a new, empty log. Its state is of the old one until it learns that.
    if (proc.group(id)?.logStarts[position] !== group.logStarts[position]) return;
    const last = this.lastCommitted.get(name) ?? 0;
    for (let index = state.appliedIndex + 1; index <= last; index++) {
      const committed = entries.get(index);
      const own = seen.get(index)?.digest;
      if (committed === undefined || own === committed) continue;
      const what = `${proc.host} has ${own} at ${index} of partition ${name}, committed is ${committed}`;
      this.cluster.fail('I6: what is committed is in the log of every member', what);
    }
  }

  /** Returns whether the entry is seen for the first time. */
  private commit(proc: EccProcess, name: string, index: number, entry: string): boolean {
    const entries = this.committed.get(name) ?? new Map<number, string>();
    this.committed.set(name, entries);
    const known = entries.get(index);
    if (known === undefined) {
      entries.set(index, entry);
      this.committedCount++;
      this.committedAtMs.set(`${name}@${index}`, this.cluster.nowMs);
      this.lastCommitted.set(name, Math.max(index, this.lastCommitted.get(name) ?? 0));
    } else if (known !== entry) {
      const what = `${proc.host} has ${entry} at ${index} of partition ${name}, others ${known}`;
      this.cluster.fail('committed entries never change', what);
    }
    return known === undefined;
  }

  private checkMembers(proc: EccProcess, { group: id, position, name, state }: PartitionView): void {
    const group = proc.group(id);
    const newest = groupOf(this.cluster.map, id);
    if (group === undefined || newest === undefined) return;
    for (const member of membersOf(group, kOf(group), position)) {
      // A member that has been removed since may have dropped everything.
      const isMember = inSyncMember(newest, member.nodeId)?.incarnation === member.incarnation;
      if (sameMember(member, proc.self) || !isMember) continue;
      const last = this.lastIndexOf(member, id, position, name);
      // A member may give up its copy after an internal error, while its acknowledgement is still on its way.
      if (last === undefined && processOf(this.cluster, member)?.hasSuspectCopy(id) === true) continue;
      if (last !== undefined && last >= state.appliedIndex) continue;
      const what = `${proc.host} has committed ${state.appliedIndex} of partition ${name}, ${member.nodeId} has ${last}`;
      this.cluster.fail('I6: what is committed is in the log of every member', what);
    }
  }

  private checkFormerMembers(proc: EccProcess, { group: id, position, name, state }: PartitionView): void {
    for (const member of groupOf(this.cluster.map, id)?.former ?? []) {
      // A former member of another partition of the group has no log of this one.
      const last = this.lastIndexOf(member, id, position, name) ?? Infinity;
      if (last >= state.appliedIndex) continue;
      const what = `${proc.host} has committed ${state.appliedIndex} of partition ${name}, ${member.nodeId} has ${last}`;
      this.cluster.fail('I35: a former member has everything that is committed', what);
    }
  }

  private lastIndexOf(member: GroupMember, group: number, position: number, name: string): number | undefined {
    const proc = processOf(this.cluster, member);
    if (proc === undefined) return this.finalIndexes.get(wordsOf(member, name));
    return proc.state(group, position)?.log.lastIndex;
  }

  private historyOf(state: PartitionState): PartitionHistory {
    let track = this.tracks.get(state);
    if (track === undefined) {
      track = {
        seen: new Map(),
        // A sole member commits in the same event-loop iteration.
        appliedIndex: Math.min(state.appliedIndex, state.log.firstIndex - 1),
        lastIndex: -1,
        lastEntry: undefined,
        committedIndex: 0,
        mapIndex: 0,
        appliedMap: undefined,
      };
      this.tracks.set(state, track);
      keepDropped(state.log, track);
    }
    return track;
  }
}

/** Records the entries that the log drops before a check has seen them applied. */
function keepDropped(log: PartitionLog, track: PartitionHistory): void {
  const dropThrough = log.dropThrough.bind(log);
  log.dropThrough = (through) => {
    const last = Math.min(through, log.lastIndex);
    for (let index = Math.max(log.firstIndex, track.appliedIndex + 1); index <= last; index++)
      track.seen.set(index, seenAs(log.get(index)));
    dropThrough(through);
  };
}

function seenAs({ epoch, bytes }: LogEntry): Seen {
  return { digest: `${epoch}:${bytes.length}:${crc32(bytes)}`, bytes: bytes.slice() };
}

function wordsOf({ nodeId, incarnation }: GroupMember, name: string): string {
  return `${nodeId}/${incarnation}/${name}`;
}
