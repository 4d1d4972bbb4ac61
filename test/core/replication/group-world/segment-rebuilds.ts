/**
 * Performs degraded reads in a single step. A segment that is not held locally is rebuilt from the shards of its stripe
 * that the live, in-sync members have, which the shell does by exchanging messages. A shard is either available at that
 * moment or not at all.
 */
import { assert } from '../../../../src/base/assert.js';
import type { Prng } from '../../../../src/base/prng.js';
import type { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { planRebuilds, positionsIn } from '../../../../src/core/recovery/rebuild-plan.js';
import type { Contribution, DataShard } from '../../../../src/core/replication/messages.js';
import { neededFor } from '../../../../src/core/store/records-needed.js';
import { segmentOf } from '../../../../src/core/store/segments/layout.js';
import { LAYOUT, type GroupNode, type GroupNodes } from './group-nodes.js';

const MAX_REBUILDS_PER_KEY = 100;

export class SegmentRebuilds {
  /** Segments that were brought back into a store. */
  rebuilt = 0;
  private readonly nodes: GroupNodes;
  private readonly codec: ErasureCodec;
  private readonly prng: Prng;
  private readonly k: number;

  constructor(nodes: GroupNodes, codec: ErasureCodec, prng: Prng, k: number) {
    this.nodes = nodes;
    this.codec = codec;
    this.prng = prng;
    this.k = k;
  }

  /** Restores the segment to the node's store. Returns false if that is not possible now. */
  rebuild(node: GroupNode, position: number, number: number): boolean {
    const store = node.replica?.state(position)?.store;
    const segment = store?.table.maybe(number);
    if (store === undefined || segment === undefined || segment.isRaw) return true;
    const bytes = this.obtain(position, number, segment.checksum);
    if (bytes === undefined) return false;
    this.rebuilt++;
    store.restoreBytes(number, bytes.subarray(0, segment.length));
    return true;
  }

  /** Stands in for the loss sweep, which gives up an empty segment whose shard only some holders have dropped (I147 f). */
  maybeGiveUp({ replica }: GroupNode, position: number, number: number): void {
    const primary = replica?.primary(position);
    if (primary?.serving !== true || primary.isFull) return;
    const { liveBytes, checksum } = primary.store.partition.table.get(number);
    const shards = this.nodes.all.flatMap((node) => (node.replica?.isInSync === true && node.replica.parity) || []);
    const isDropped = shards.some(({ discarded }) => discarded.checksumOf(position, number) === checksum);
    if (
      liveBytes === 0 &&
      isDropped &&
      shards.some((parity) => parity.has(position, number, checksum) || parity.owedAt(number).length > 0)
    )
      primary.change(() => primary.store.lose([number]));
  }

  /** Restores all segments that may contain the key. Returns false if that is not possible now. */
  rebuildFor(node: GroupNode, position: number, key: Uint8Array): boolean {
    const store = node.replica?.state(position)?.store;
    if (store === undefined) return false;
    for (let tries = 0; tries < MAX_REBUILDS_PER_KEY; tries++) {
      const [needed] = neededFor(store, key, true);
      if (needed === undefined) return true;
      if (!this.rebuild(node, position, segmentOf(needed))) return false;
    }
    return false;
  }

  /** Lets every node with missing contributions fold one segment in, if the needed shards are available. */
  refoldSome(): void {
    for (const { replica } of this.nodes.all) {
      const { parity } = replica ?? {};
      const owed = parity?.owed() ?? [];
      if (parity === undefined || owed.length === 0 || replica?.isInSync !== true) continue;
      const { position, number, checksum } = this.prng.pick(owed);
      const length = replica?.state(position)?.store.table.get(number).length;
      assert(length !== undefined, 'what is owed is a segment of the store');
      const bytes = this.obtain(position, number, checksum);
      if (bytes === undefined) continue;
      assert(parity.refold(position, number, bytes.subarray(0, length), checksum), 'what was obtained is folded in');
    }
  }

  /**
   * Rebuilds the segment at the size of its shard, preferring in-sync members. Returns undefined if too few shards are
   * available.
   */
  private obtain(position: number, number: number, checksum: number): Uint8Array | undefined {
    const replicas = this.nodes.all.flatMap(({ replica }) => replica ?? []);
    const shards = [...replicas]
      .sort((a, b) => Number(b.isInSync) - Number(a.isInSync))
      .map((replica) => replica.shardsOf(number));
    for (const { data } of shards) {
      assert(
        new Set(data.map((shard) => `${shard.position} ${shard.checksum}`)).size === data.length,
        'a node gives each version of a segment once',
      );
    }
    const data = shards.flatMap((given) => given.data);
    const parities = shards.flatMap(({ parity }) => parity ?? []);
    const wanted = { position, checksum };
    const [plan] = planRebuilds(wanted, { data, parities }, (pattern) => this.codec.determines(pattern));
    if (plan === undefined) return undefined;
    const sizeBytes = LAYOUT.sizeBytes(number);
    if (plan.type === 'copy') return heldOf(position, [wanted], data, sizeBytes) ?? undefined;
    const target = new Uint8Array(sizeBytes);
    this.codec.rebuild({
      data: Array.from({ length: this.k }, (_, at) => heldOf(at, plan.data, data, sizeBytes)),
      parities: parities
        .filter(({ index }) => plan.parities.some((taken) => taken.index === index))
        .map(({ index, contributions, bytes }) => ({ index, contributions: positionsIn(contributions), bytes })),
      wanted: [{ shard: { type: 'data', position }, target }],
    });
    return target;
  }
}

/**
 * Returns the segment of `position` that `named` identifies, at the size of its shard, or null if no node has provided
 * it.
 */
function heldOf(
  position: number,
  named: readonly Contribution[],
  given: readonly DataShard[],
  sizeBytes: number,
): Uint8Array | null {
  const segment = named.find((each) => each.position === position);
  const found = given.find((each) => each.position === position && each.checksum === segment?.checksum);
  if (found === undefined) return null;
  const padded = new Uint8Array(sizeBytes);
  padded.set(found.bytes);
  return padded;
}
