/**
 * Checks the invariants that hold once faults have stopped and nothing is in flight: every node is a member again, the
 * members agree, every acknowledged write is present, and each parity shard is the encoding of its data (I8).
 */
import { assert } from '../../../../src/base/assert.js';
import type { Group } from '../../../../src/core/cluster/map/cluster-map.js';
import type { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import type { AcknowledgedValues } from './acknowledged-values.js';
import type { GroupLinks } from './group-links.js';
import { LAYOUT, type GroupNode, type GroupNodes } from './group-nodes.js';
import type { SegmentRebuilds } from './segment-rebuilds.js';

export interface QuiescenceCheckerDeps {
  readonly k: number;
  readonly codec: ErasureCodec;
  readonly nodes: GroupNodes;
  readonly links: GroupLinks;
  readonly rebuilds: SegmentRebuilds;
  readonly acknowledged: AcknowledgedValues;
}

export class QuiescenceChecker {
  private readonly deps: QuiescenceCheckerDeps;

  constructor(deps: QuiescenceCheckerDeps) {
    this.deps = deps;
  }

  /**
   * Returns whether no work is left.
   * @param group The group according to the newest map.
   */
  isReached(group: Group): boolean {
    const { k, nodes, links } = this.deps;
    if (group.inSync.length < nodes.all.length || group.joining.length > 0) return false;
    for (let position = 0; position < k; position++) {
      const primary = nodes.serving(position)?.replica?.primary(position);
      if (primary?.serving !== true || primary.commitIndex < primary.lastIndex) return false;
      for (const { replica } of nodes.all) {
        const state = replica?.state(position);
        if (state !== undefined && state.appliedIndex < primary.commitIndex) return false;
      }
    }
    if (nodes.all.some(({ replica }) => (replica?.parity?.owed().length ?? 0) > 0)) return false;
    return links.isIdle;
  }

  /**
   * Throws if an invariant does not hold.
   * @param nowMs Values that have expired by then are ignored.
   */
  check(nowMs: number): void {
    const { k, nodes } = this.deps;
    for (let position = 0; position < k; position++) {
      const leader = nodes.serving(position);
      const state = leader?.replica?.state(position);
      assert(leader !== undefined && state !== undefined, 'a settled partition has a primary');
      const hash = hashOfPartition(state.store);
      for (const { nodeId, replica } of nodes.all) {
        const other = replica?.state(position);
        if (other === undefined) continue;
        assert(hashOfPartition(other.store) === hash, `${nodeId} holds another partition ${position} than its primary`);
      }
      this.checkValues(leader, position, nowMs);
    }
    for (const node of nodes.all) this.checkShards(node);
  }

  private checkValues(node: GroupNode, position: number, nowMs: number): void {
    const store = node.replica?.primary(position)?.store;
    assert(store !== undefined, 'the primary serves');
    for (const [key, outcomes] of this.deps.acknowledged.of(position)) {
      const bytes = new TextEncoder().encode(key);
      assert(this.deps.rebuilds.rebuildFor(node, position, bytes), 'a settled group can rebuild everything');
      const isHit = store.lookUp(bytes, nowMs) === 'hit';
      const value = isHit ? new TextDecoder().decode(store.entry.copyOfValue()) : undefined;
      const expected = [...outcomes].map((outcome) => outcome?.slice(0, 8)).join(' or ');
      assert(outcomes.has(value), `${position} ${key} is ${value?.slice(0, 8)}, expected ${expected}`);
    }
  }

  /** Checks I8: a parity shard encodes what it records, and records every sealed segment that it has not discarded. */
  private checkShards({ nodeId, replica }: GroupNode): void {
    const { parity } = replica ?? {};
    if (parity === undefined) return;
    for (const [number, stripe] of this.sealedStripes()) {
      const expected = new Uint8Array(LAYOUT.sizeBytes(number));
      const folded = [...stripe].filter(([position]) => parity.discarded.checksumOf(position, number) === undefined);
      if (folded.length === 0 && !parity.hasShard(number)) continue;
      for (const [position, bytes] of folded) {
        const padded = new Uint8Array(expected.length);
        padded.set(bytes);
        this.deps.codec.fold(position, padded, parity.parityIndex, expected);
      }
      const shard = parity.shard(number);
      const isSame = shard !== undefined && Buffer.compare(shard, expected) === 0;
      assert(isSame, `${nodeId} holds a wrong shard of stripe ${number}`);
    }
  }

  /** The bytes that the primaries have sealed, by segment number and position. */
  private sealedStripes(): ReadonlyMap<number, ReadonlyMap<number, Uint8Array>> {
    const { k, nodes, rebuilds } = this.deps;
    const stripes = new Map<number, Map<number, Uint8Array>>();
    for (let position = 0; position < k; position++) {
      const primary = nodes.serving(position);
      const store = primary?.replica?.state(position)?.store;
      assert(primary !== undefined && store !== undefined, 'a settled partition has a primary');
      for (const { number, checksum } of store.sealedListings()) {
        const isDiscarded = nodes.all.every(({ replica }) => replica?.parity?.has(position, number, checksum) !== true);
        if (isDiscarded && store.table.get(number).liveBytes === 0) continue;
        // An acting primary lacks the segments that no read has needed. The checksum vouches for rebuilt bytes.
        assert(rebuilds.rebuild(primary, position, number), 'a settled group can rebuild everything');
        const segment = store.table.get(number);
        assert(store.isIntact(segment), `segment ${number} of partition ${position} differs from what was sealed`);
        const stripe = stripes.get(number) ?? new Map<number, Uint8Array>();
        stripes.set(number, stripe.set(position, segment.bytes));
      }
    }
    return stripes;
  }
}
