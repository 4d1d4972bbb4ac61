/**
 * Holds what a node had when it left its group: the partition states, and the shards that they refer to
 * (docs/internals/recovery.md, I60). GroupRoles owns it. The copy has three uses:
 *
 * - The node continues from the states, by replaying a backlog (I140).
 * - It keeps the segments that still match, and learns the rest (I12, reusable-segments.ts).
 * - An operator rolls an orphaned partition back to its state (I62).
 *
 * The last two need the states at the end of their logs, which rules out the first (`giveUpReplay`).
 */
import type { Paced } from '../../base/paced.js';
import type { RetainedPartition } from '../cluster/leases/heartbeat.js';
import { Predecessor } from '../store/holes/predecessors.js';
import { segmentOf } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { RecordRefs } from '../store/segments/record.js';
import { visitEntry } from './codecs/entry-codec.js';
import type { PartitionImage } from './group-image.js';
import type { SegmentListing } from './messages.js';
import type { ParityFolds } from './parity-folds.js';
import type { ParityShards } from './parity-shards.js';
import { applierTo, type ApplyHooks, applyThrough, imageOfState, type PartitionState } from './partition-state.js';
import { type ReusableSegments, ReusableShards } from './resync/reusable-segments.js';
import type { SegmentCandidates } from './resync/segment-candidates.js';
import type { SegmentPasses } from './resync/segment-passes.js';

interface Retained {
  readonly state: PartitionState;
  /** It stays the same during a replay, because each change of a report costs the Raft leader a plan. */
  readonly end: Pick<RetainedPartition, 'lastEpoch' | 'lastIndex' | 'asOfMs'>;
  lostRecords: number;
  isRejected: boolean;
  /**
   * - `committed`: the store has only committed entries, and the others are in the log.
   * - `resumed`: a learner continues from that, and accounts for its memory.
   * - `whole`: the state is applied to the end of its log, and no primary has begun to send the partition.
   * - `replaced`: one has, and the store has given up its sealed bytes.
   * - `lent`: a learner uses the state for an orphan, and accounts for its memory.
   * - `reconciled`: it is lent, and refers only to segments that this node's shards contain.
   */
  phase: 'committed' | 'resumed' | 'whole' | 'replaced' | 'lent' | 'reconciled';
}

/** A retained state that a learner offers to continue from. */
export interface OfferedState {
  readonly appliedIndex: number;
  /** Lends the state, if it is still retained and `isUsable`. */
  tryTake(isUsable: (state: PartitionState) => boolean): PartitionState | undefined;
  /** Prevents further offers. */
  reject(): void;
}

export interface RetainedCopyDeps {
  readonly k: number;
  /** Set at a parity position, like the folds of each data position. */
  readonly parity: ParityShards | undefined;
  readonly folds: readonly (ParityFolds | undefined)[];
  /** At a data position, the reusable segments of that partition. */
  readonly candidates: SegmentCandidates;
  readonly passes: SegmentPasses;
}

export class RetainedCopy {
  /** Whether the node has shards from before it left, which outlast the states. */
  hasShards = false;
  /** The stores of dropped states, until a pass has freed them (I141). Read-only for other classes. */
  readonly droppedStores = new Set<PartitionStore>();
  readonly candidates: SegmentCandidates;
  /** Set at a parity position. */
  readonly reusableShards: ReusableShards | undefined;
  private readonly deps: RetainedCopyDeps;
  private readonly partitions = new Map<number, Retained>();

  constructor(deps: RetainedCopyDeps) {
    this.deps = deps;
    this.candidates = deps.candidates;
    this.reusableShards = deps.parity && new ReusableShards(deps.parity, deps.k);
  }

  get hasStates(): boolean {
    return this.partitions.size > 0;
  }

  /** The states that no role accounts for. */
  get states(): readonly PartitionState[] {
    return [...this.partitions.values()].flatMap((retained) => (isLent(retained) ? [] : retained.state));
  }

  /** The memory outside the pool. */
  get overheadBytes(): number {
    if (!this.hasStates) return 0;
    let bytes = 0;
    for (const { store, notes, log } of this.states) {
      bytes += store.index.heldBytes + store.table.overheadBytes + notes.sizeBytes + log.heldBytes;
    }
    return bytes;
  }

  get report(): readonly RetainedPartition[] {
    return [...this.partitions].map(([position, { end, lostRecords }]) => ({ position, ...end, lostRecords }));
  }

  /** I140 a: whether the copy is complete and intact, and has only committed entries applied. */
  get mayReplay(): boolean {
    const { parity, k } = this.deps;
    const usable = [...this.partitions.values()].filter(
      ({ phase, isRejected }) => phase === 'committed' && !isRejected,
    );
    if (parity === undefined) return usable[0]?.state.store.table.droppedCount === 0;
    return usable.length === k && !parity.owesAny();
  }

  /** Returns the store of a state that no role holds. */
  storeAt(position: number): PartitionStore | undefined {
    const retained = this.partitions.get(position);
    return retained === undefined || isLent(retained) ? undefined : retained.state.store;
  }

  segmentsAt(position: number): ReusableSegments {
    return this.reusableShards?.at(position) ?? this.candidates;
  }

  /** Takes over a complete state that has only committed entries applied, in place of any older one. */
  keep(position: number, state: PartitionState, isRejected = false): void {
    this.drop(position);
    const asOfMs = Math.max(0, state.header.timeMs - state.header.clockOffsetMs);
    const end = { lastEpoch: state.log.lastEpoch, lastIndex: state.log.lastIndex, asOfMs };
    // The former role may still be asked for its commit index, which must not advance.
    this.partitions.set(position, { state: { ...state }, end, lostRecords: 0, isRejected, phase: 'committed' });
    this.hasShards = true;
  }

  /** Takes over the state of a role that has ended. Of an incomplete one, only the bytes are kept. */
  onRoleReleased(position: number, state: PartitionState, isComplete: boolean): void {
    const retained = this.partitions.get(position);
    state.log.backlog.clear();
    state.log.dropThrough(state.appliedIndex);
    if (retained?.phase === 'resumed') this.keep(position, state, retained.isRejected);
    else if (retained !== undefined && isLent(retained)) {
      retained.phase = 'whole';
      this.keepBytesOf(state.store);
    } else if (isComplete) this.keep(position, state);
    else {
      this.keepBytesOf(state.store);
      this.free(state.store);
    }
  }

  /** Takes over the sealed bytes of a suspect copy, and discards every state of that partition (I165 b). */
  onSuspectReleased(position: number, state: PartitionState | undefined): void {
    this.drop(position);
    if (state === undefined) return;
    const { store, log } = state;
    log.backlog.clear();
    log.dropThrough(log.lastIndex);
    if (this.deps.parity === undefined)
      for (const predecessor of store.predecessors.all()) this.candidates.keepPredecessor(predecessor.retain());
    this.keepBytesOf(store);
    this.free(store);
    this.hasShards = true;
  }

  /** Returns the partition's state, unless replaying has been given up. */
  offer(position: number): OfferedState | undefined {
    const retained = this.partitions.get(position);
    if (retained?.phase !== 'committed') return undefined;
    // The receiver outlives the copy, and must not keep a dropped state in memory.
    const find = (): Retained | undefined => this.partitions.get(position);
    return {
      appliedIndex: retained.state.appliedIndex,
      tryTake: (isUsable) => {
        const offered = find();
        if (offered?.phase !== 'committed' || !isUsable(offered.state)) return undefined;
        offered.phase = 'resumed';
        return offered.state;
      },
      reject: () => {
        const offered = find();
        if (offered !== undefined) offered.isRejected = true;
      },
    };
  }

  /** Applies the rest of each log, which may have been acknowledged, and keeps the segments from before and after that. */
  giveUpReplay(): void {
    for (const [position, retained] of this.partitions) {
      if (retained.phase !== 'committed') continue;
      retained.phase = 'whole';
      const { state } = retained;
      const { store, log } = state;
      const folds = this.deps.folds[position];
      if (folds === undefined) this.keepReleased(state);
      // I156 e: other members may have either version, and a later entry may release the successor.
      const onPlugged: ApplyHooks['onPlugged'] = (predecessor, successor, plug) => {
        this.candidates.keepPredecessor(new Predecessor(predecessor, successor, plug, store.pool));
        this.candidates.keep(successor);
      };
      applyThrough(state, log.lastIndex, applierTo(store, folds, new Set(), { onPlugged }));
      log.dropThrough(log.lastIndex);
      log.durableIndex = log.lastIndex;
      this.keepBytesOf(store);
    }
  }

  /** Hands over the states that the next process can continue from. Without such states, the bytes stay here. */
  detachStates(): readonly PartitionImage[] {
    if (!this.mayReplay) return [];
    const images = [...this.partitions].map(([position, { state }]) => imageOfState(position, state));
    this.partitions.clear();
    return images.sort((a, b) => a.position - b.position);
  }

  /** Called when a primary begins to send the partition. The resync reuses the sealed bytes, so they are held only once. */
  onReplacing(position: number): void {
    const retained = this.partitions.get(position);
    if (retained === undefined) return;
    this.deps.passes.add(retained.state.store.dropSealedBytes());
    retained.phase = 'replaced';
  }

  dropReplaced(): void {
    for (const [position, { phase }] of this.partitions) if (phase === 'replaced') this.drop(position);
  }

  /** Lends the state of an orphaned partition. Its segment list stands in for that of a primary (I12). */
  lendOrphan(position: number): PartitionState | undefined {
    const retained = this.partitions.get(position);
    if (retained === undefined) return undefined;
    const { passes } = this.deps;
    const { store } = retained.state;
    const folds = this.deps.folds[position];
    retained.phase = 'lent';
    if (folds === undefined)
      passes.add(this.reconcile(position, (segment) => this.candidates.tryRestoreBytes(store, segment)));
    else
      passes.add(
        this.segmentsAt(position).onList(store.sealedListings(), () =>
          this.reconcile(position, ({ number, checksum }) => folds.has(number, checksum)),
        ),
      );
    // A learner with a state counts as complete, so its image may be taken at once.
    passes.finish();
    return retained.state;
  }

  /** Removes from a lent state the records of the sealed segments that are not present any more (I62 a). */
  private *reconcile(position: number, isPresent: (segment: SegmentListing) => boolean): Paced<void> {
    const retained = this.partitions.get(position);
    if (retained?.phase !== 'lent') return;
    const { state } = retained;
    const missing: SegmentListing[] = [];
    for (const segment of state.store.sealedListings()) {
      if (!isPresent(segment)) missing.push(segment);
      yield;
    }
    retained.phase = 'reconciled';
    if (missing.length === 0) return;
    // An image of this state must no longer pass for the result of its last entry (I140 b).
    state.header = { ...state.header, timeMs: state.header.timeMs + 1 };
    const lost = new Map(missing.map(({ number }) => [number, new RecordRefs()]));
    for (const { tag, location } of state.store.recordsIn(new Set(lost.keys())))
      lost.get(segmentOf(location))?.add(tag, location, 0);
    for (const [number, records] of lost) {
      state.store.lose(number, records);
      retained.lostRecords += records.count;
      const keys = Math.max(0, state.header.keys - records.count);
      const expiringBytes = Math.min(state.header.expiringBytes, state.store.table.liveBytes);
      state.header = { ...state.header, keys, expiringBytes };
    }
  }

  isReconciled(position: number): boolean {
    return this.partitions.get(position)?.phase === 'reconciled';
  }

  /** Discards the states, but not their bytes. Those that are lent pass to their borrowers. */
  dropStates(): void {
    this.giveUpReplay();
    for (const position of this.partitions.keys()) this.drop(position);
  }

  /** Discards everything but the parity shards. */
  clear(): void {
    for (const position of this.partitions.keys()) this.drop(position);
    this.candidates.clear();
    this.hasShards = false;
  }

  /** Frees all memory at once. */
  dropAll(): void {
    this.deps.passes.finish();
    this.clear();
    this.deps.passes.finish();
    this.deps.parity?.clear();
  }

  private keepBytesOf(store: PartitionStore): void {
    if (this.deps.parity === undefined) this.deps.passes.add(this.candidates.keepAll(store));
  }

  /** Keeps the segments that the unapplied entries release. */
  private keepReleased({ store, log, appliedIndex }: PartitionState): void {
    const release = (number: number): void => {
      const segment = store.table.maybe(number);
      if (segment !== undefined) this.candidates.keep(segment);
    };
    for (const { bytes } of log.slice(appliedIndex + 1, log.lastIndex, Infinity)) visitEntry(bytes, { release });
  }

  private drop(position: number): void {
    const retained = this.partitions.get(position);
    if (retained !== undefined && !isLent(retained)) this.free(retained.state.store);
    this.partitions.delete(position);
  }

  private free(store: PartitionStore): void {
    this.droppedStores.add(store);
    this.deps.passes.add(this.clearStore(store));
  }

  private *clearStore(store: PartitionStore): Paced<void> {
    yield* store.dropSealedBytes();
    store.clear();
    this.droppedStores.delete(store);
  }
}

function isLent({ phase }: Retained): boolean {
  return phase === 'resumed' || phase === 'lent' || phase === 'reconciled';
}
