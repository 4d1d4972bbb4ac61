/**
 * The data that a learner has retained of a partition from before its resync, so that it need not be sent again (I12).
 * Only bytes are reused: the set of segments and their live records always come from the primary.
 *
 * A data holder has raw segments (SegmentCandidates), and a parity holder has folded ones (ReusableShards). Both
 * identify a segment by number and checksum. Numbers are reused while a node is down, so a number alone means nothing.
 * A sealed segment never changes, so the same checksum means the same bytes, regardless of which node sealed them and
 * of whether that was ever committed.
 */
import { finished, type Paced } from '../../../base/paced.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import type { PartitionStore } from '../../store/segments/partition-store.js';
import { restoreFolded } from '../../store/segments/restore-segments.js';
import type { SegmentListing, TransferMetadata, TransferReleased } from '../messages.js';
import type { ParityShards } from '../parity-shards.js';

/** Receives the numbers of the listed segments that are present locally, in ascending order. */
export type Decide = (numbers: readonly number[]) => Paced<void>;

export interface ReusableSegments {
  readonly form: 'raw' | 'folded';
  /**
   * Receives the primary's list of sealed segments at the start of a stream. `decide` is called once with those that
   * are present locally, in this pass or in that of the last list of the group's other partitions. All other
   * retained data is dropped.
   */
  onList(listed: readonly SegmentListing[], decide: Decide): Paced<void>;
  /**
   * Gives up retained data. Before the decision, when waiting is too costly, it decides immediately and keeps nothing.
   * After the decision, when memory is short, it drops what it can without losing what has been installed.
   */
  dropAll(): void;
  /**
   * Installs a segment that was decided to be present. Returns false if it turns out not to match, in which case it is
   * not offered again.
   */
  restore(store: PartitionStore, message: TransferMetadata): boolean;
}

interface ReceivedList {
  readonly listed: ReadonlyMap<number, number>;
  readonly decide: Decide;
}

/**
 * The parity shards that a parity holder has retained from before it left its group, or from an aborted resync (I12). A
 * shard mixes all positions, so it can be kept only as a whole, and only if every segment that it records is still
 * sealed on its primary. Nothing is therefore decided or applied until all k lists of this attempt have arrived. All
 * other shards are then dropped.
 *
 * RetainedCopy owns it, and each receiver gets a view for its partition.
 */
export class ReusableShards {
  private readonly shards: ParityShards;
  private readonly k: number;
  /** The segment lists received in this attempt, by position. */
  private readonly receivedLists = new Map<number, ReceivedList>();
  private undecided = false;

  /** @param k The number of data positions in the group. */
  constructor(shards: ParityShards, k: number) {
    this.shards = shards;
    this.k = k;
  }

  /** Starts a new resync attempt. */
  begin(): void {
    this.receivedLists.clear();
    this.undecided = this.shards.count > 0;
  }

  at(position: number): ReusableSegments {
    return {
      form: 'folded',
      onList: (listed, decide) => this.onList(position, listed, decide),
      dropAll: () => this.dropAll(),
      restore: (store, message) => this.restore(position, store, message),
    };
  }

  /** Unfolds a segment that would otherwise cost its shard. It does nothing once the position's list has arrived. */
  onReleased({ position, number, checksum, bytes }: TransferReleased): void {
    if (!this.undecided || this.receivedLists.has(position) || !this.shards.has(position, number, checksum)) return;
    if (bytes.length % 4 === 0 && hashBytes(bytes, bytes.length, 0) === checksum)
      this.shards.unfold(position, number, bytes, checksum);
  }

  private *onList(position: number, listed: readonly SegmentListing[], decide: Decide): Paced<void> {
    if (!this.undecided) return yield* decide([]);
    const checksums = new Map<number, number>();
    this.receivedLists.set(position, { listed: checksums, decide });
    for (const { number, checksum } of listed) {
      checksums.set(number, checksum);
      yield;
    }
    if (this.receivedLists.size === this.k) yield* this.decide();
  }

  private *decide(): Paced<void> {
    const { receivedLists, shards } = this;
    this.undecided = false;
    const kept = yield* shards.retainOnly(
      (position, { number, checksum }) => receivedLists.get(position)?.listed.get(number) === checksum,
    );
    for (const [position, { decide }] of receivedLists) yield* decide(kept[position] ?? []);
    receivedLists.clear();
  }

  /**
   * Does nothing once the decision has been made. By then the kept segments and those received since, of any position,
   * are mixed in the same shards, and each is needed for the rest of the transfer.
   */
  private dropAll(): void {
    if (!this.undecided) return;
    this.undecided = false;
    this.shards.clear();
    for (const { decide } of this.receivedLists.values()) finished(decide([]));
  }

  private restore(
    position: number,
    store: PartitionStore,
    { facts, length, records, lineSums }: TransferMetadata,
  ): boolean {
    if (!this.shards.has(position, facts.number, facts.checksum)) return false;
    return restoreFolded(store, facts, length, records, lineSums);
  }
}
