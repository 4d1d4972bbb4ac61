/**
 * Holds the shards received for one stripe while its segments are rebuilt. They are copied into shared memory at the
 * stripe's shard size, as codec jobs require. The creator of a set must release it.
 */
import type { NodeId } from '../../base/ids.js';
import {
  type NamedSegment,
  type OfferedParity,
  type Offers,
  positionsIn,
  type RebuildJob,
  type RebuildPlan,
  sameSegment,
} from '../../core/recovery/rebuild-plan.js';
import type { DataShard, ShardReply } from '../../core/replication/messages.js';
import type { ParityShards } from '../../core/replication/parity-shards.js';
import type { ShardBuffers } from './shard-buffers.js';

type Shards = Pick<ShardReply, 'data' | 'parity'>;
interface Held {
  readonly bytes: Uint8Array;
  readonly donor: NodeId;
}
type HeldSegment = NamedSegment & Held;
/**
 * `isCurrent` means that the shard is from an in-sync member and not from a learner, which may hold data released long
 * ago.
 */
type HeldParity = OfferedParity & Held & { readonly isCurrent: boolean };

export class ShardSet {
  /** The size of each shard. */
  readonly shardBytes: number;
  private readonly data: HeldSegment[] = [];
  /** The parity shards, with this node's own first if it has one. */
  private readonly parities: HeldParity[] = [];
  private readonly buffers: ShardBuffers;
  /** All buffers taken from `buffers`. */
  private borrowed: Uint8Array[] = [];
  private hasUpdate = false;

  /**
   * @param own The shards of this node, `self`. They are copied.
   * @param buffers The pool for the copies and results.
   */
  constructor(shardBytes: number, own: Shards, self: NodeId, buffers: ShardBuffers) {
    this.shardBytes = shardBytes;
    this.buffers = buffers;
    this.add(own, self);
  }

  /**
   * The shards available for planning. Those of learners come last, because the first parity shard determines which
   * segments are in the stripe.
   */
  get offers(): Offers {
    const [current, others] = [true, false].map((isCurrent) =>
      this.parities.filter((parity) => parity.isCurrent === isCurrent),
    );
    return { parities: [...(current ?? []), ...(others ?? [])], data: [...this.data] };
  }

  /** The segments that in-sync members have folded in. */
  get recorded(): readonly NamedSegment[] {
    return this.parities.filter(({ isCurrent }) => isCurrent).flatMap(({ contributions }) => contributions);
  }

  /** Returns whether in-sync members record another version of a segment than each other, or than `wanted` (I156). */
  hasDisagreement(wanted: NamedSegment): boolean {
    const segments = [wanted, ...this.recorded];
    return segments.some((a) => segments.some((b) => a.position === b.position && a.checksum !== b.checksum));
  }

  /**
   * Copies the shards into the set, ignoring any that cannot belong to this stripe.
   * @param isCurrent Whether the sender is in sync.
   */
  add({ data, parity }: Shards, donor: NodeId, isCurrent = true): void {
    this.addData(data, donor);
    const isUsable = parity !== null && parity.bytes.length <= this.shardBytes;
    if (isUsable && !this.parities.some(({ index }) => index === parity.index)) {
      this.parities.push({ ...parity, bytes: this.copy(parity.bytes), donor, isCurrent });
    }
    this.hasUpdate = true;
  }

  /**
   * Returns all memory to the pool. No job may be running, and the bytes of the view and its results must not be used
   * afterwards.
   */
  release(): void {
    for (const buffer of this.borrowed) this.buffers.release(buffer);
    this.borrowed = [];
    this.data.length = this.parities.length = 0;
  }

  /** Returns whether a shard has arrived since the last call. */
  takeUpdate(): boolean {
    const { hasUpdate } = this;
    this.hasUpdate = false;
    return hasUpdate;
  }

  /** Returns the raw bytes of a segment if some node has supplied them. They are borrowed. */
  bytesOf(wanted: NamedSegment): Uint8Array | undefined {
    return this.data.find((held) => sameSegment(held, wanted))?.bytes;
  }

  /** Builds the job for a plan made from `offers`. Its result is stored in memory owned by the view. */
  job(
    plan: Extract<RebuildPlan, { type: 'solve' }>,
    { position, length }: { readonly position: number; readonly length: number },
    k: number,
  ): RebuildJob {
    const data = Array.from({ length: k }, (_, at) => {
      const named = plan.data.find((segment) => segment.position === at);
      return named === undefined ? null : (this.bytesOf(named) ?? null);
    });
    const parities = this.parities
      .filter(({ index }) => plan.parities.some((parity) => parity.index === index))
      .map(({ index, contributions, bytes }) => ({ index, contributions: positionsIn(contributions), bytes }));
    return { data, parities, position, target: this.take(), length };
  }

  /** Returns the nodes that supplied the shards used by a plan made from `offers`. */
  donorsOf(plan: RebuildPlan, wanted: NamedSegment): NodeId[] {
    const segments = plan.type === 'copy' ? [wanted] : plan.data;
    const parities = plan.type === 'copy' ? [] : plan.parities;
    const donors = [
      ...this.data.filter((held) => segments.some((segment) => sameSegment(held, segment))),
      ...this.parities.filter((held) => parities.some(({ index }) => index === held.index)),
    ];
    return [...new Set(donors.map(({ donor }) => donor))];
  }

  private addData(shards: readonly DataShard[], donor: NodeId): void {
    for (const { position, checksum, bytes } of shards) {
      if (bytes.length > this.shardBytes || this.bytesOf({ position, checksum }) !== undefined) continue;
      this.data.push({ position, checksum, bytes: this.copy(bytes), donor });
    }
  }

  private copy(bytes: Uint8Array): Uint8Array {
    const copy = this.take();
    copy.set(bytes);
    copy.fill(0, bytes.length);
    return copy;
  }

  private take(): Uint8Array {
    const buffer = this.buffers.take(this.shardBytes);
    this.borrowed.push(buffer);
    return buffer;
  }
}

/**
 * Calls `use` in a step in which the stripe's local parity shard, if there is one, is in memory. Its argument is false
 * if the disk does not answer, in which case the shard's absence proves nothing (I210 c).
 */
export function withOwnShard<Result>(
  parity: ParityShards | undefined,
  stripe: number,
  use: (isWhole: boolean) => Promise<Result>,
): Promise<Result> {
  if (parity === undefined || parity.isWhole(stripe)) return use(true);
  return new Promise((resolve) => parity.whenWhole(stripe, (isWhole) => resolve(use(isWhole))));
}
