/**
 * Holds the partition states that a node had when it left its group, so that an operator can roll an orphaned partition
 * back to them (docs/internals/recovery.md, I60 and I62). GroupRoles owns it, and the shards that the states refer to
 * (reusable-segments.ts).
 */
import type { RetainedPartition } from '../cluster/leases/heartbeat.js';
import { segmentOf } from '../store/segments/layout.js';
import { RecordRefs } from '../store/segments/record.js';
import type { SegmentListing } from './messages.js';
import type { PartitionState } from './partition-state.js';

interface Retained {
  /** It is applied to the end of its log. */
  readonly state: PartitionState;
  readonly asOfMs: number;
  lostRecords: number;
  /**
   * - `whole`: no primary has begun to send the partition.
   * - `replaced`: one has, and the store has given up its sealed bytes.
   * - `lent`: a learner uses the state for an orphan, and accounts for its memory.
   * - `reconciled`: it is lent, and refers only to segments that this node's shards contain.
   */
  phase: 'whole' | 'replaced' | 'lent' | 'reconciled';
}

export class RetainedCopy {
  /** Whether the node has shards from before it left, which outlast the states. */
  hasShards = false;
  private readonly partitions = new Map<number, Retained>();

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
    for (const { store, notes } of this.states) {
      bytes += store.index.heldBytes + store.table.overheadBytes + notes.sizeBytes;
    }
    return bytes;
  }

  get report(): readonly RetainedPartition[] {
    return [...this.partitions].map(([position, { state, asOfMs, lostRecords }]) => {
      const { lastEpoch, lastIndex } = state.log;
      return { position, lastEpoch, lastIndex, asOfMs, lostRecords };
    });
  }

  /** Takes over a state, in place of any older one. */
  keep(position: number, state: PartitionState, asOfMs: number): void {
    this.drop(position);
    this.partitions.set(position, { state, asOfMs, lostRecords: 0, phase: 'whole' });
    this.hasShards = true;
  }

  /** Called when a primary begins to send the partition. The resync reuses the sealed bytes, so they are held only once. */
  onReplacing(position: number): void {
    const retained = this.partitions.get(position);
    if (retained === undefined) return;
    const { store } = retained.state;
    for (const { number } of store.sealedListings()) if (store.table.get(number).isRaw) store.dropBytes(number);
    retained.phase = 'replaced';
  }

  dropReplaced(): void {
    for (const [position, { phase }] of this.partitions) if (phase === 'replaced') this.drop(position);
  }

  lend(position: number): PartitionState | undefined {
    const retained = this.partitions.get(position);
    if (retained !== undefined) retained.phase = 'lent';
    return retained?.state;
  }

  /** Returns false if the partition's state was not lent. */
  tryReclaim(position: number): boolean {
    const retained = this.partitions.get(position);
    if (retained === undefined || !isLent(retained)) return false;
    retained.phase = 'whole';
    return true;
  }

  /** Removes from a lent state the records of the sealed segments that are not present any more (I62 a). */
  reconcile(position: number, isPresent: (segment: SegmentListing) => boolean): void {
    const retained = this.partitions.get(position);
    if (retained?.phase !== 'lent') return;
    retained.phase = 'reconciled';
    const { state } = retained;
    const missing = state.store.sealedListings().filter((segment) => !isPresent(segment));
    if (missing.length === 0) return;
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

  /** Discards the states. Those that are lent pass to their borrowers. */
  dropStates(): void {
    for (const position of this.partitions.keys()) this.drop(position);
  }

  clear(): void {
    this.dropStates();
    this.hasShards = false;
  }

  private drop(position: number): void {
    const retained = this.partitions.get(position);
    if (retained !== undefined && !isLent(retained)) retained.state.store.clear();
    this.partitions.delete(position);
  }
}

function isLent({ phase }: Retained): boolean {
  return phase === 'lent' || phase === 'reconciled';
}
