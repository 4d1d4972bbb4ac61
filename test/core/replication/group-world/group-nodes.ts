/**
 * Tracks the nodes of one group: the incarnation at each shard position, and the state of that incarnation. A crashed
 * node returns empty, as another member with the same name. Occasionally all nodes briefly report no free memory; only
 * learners check for it.
 */
import { assert } from '../../../../src/base/assert.js';
import type { Incarnation, NodeId } from '../../../../src/base/ids.js';
import { Prng } from '../../../../src/base/prng.js';
import { sameMember, type Group, type GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import type { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { GroupReplica } from '../../../../src/core/replication/group-replica.js';
import type { NodeMemory } from '../../../../src/core/replication/memory/node-memory.js';
import { SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import { SegmentLayout } from '../../../../src/core/store/segments/layout.js';
import { unlimitedMemory } from '../../../support/unlimited-memory.js';
import { type Effect, recordingPort } from '../recording-port.js';

/** The segments are so small that a few hundred writes seal, clean and release some. */
export const LAYOUT = new SegmentLayout([{ count: 0xffff, bytes: 4096 }]);
const MAX_KEY_BYTES = 100;
/** While memory is unreliable, one in this many checks finds none free. */
const LOW_MEMORY_ONE_IN = 10;
const NO_BACKLOG_SPACE_ONE_IN = 200;

export interface GroupNode {
  readonly nodeId: NodeId;
  /** Undefined while it is down. */
  self: GroupMember | undefined;
  /** It is undefined until this incarnation has applied the map that creates the group. */
  replica: GroupReplica | undefined;
  /** How many maps it has applied. */
  mapIndex: number;
  /** The effects of its replica that the world has not executed yet. */
  effects: Effect[];
}

export interface GroupNodesDeps {
  readonly k: number;
  readonly m: number;
  readonly codec: ErasureCodec;
  readonly prng: Prng;
  /** The seed for the memory checks. They have their own random stream, since nodes draw from it within their steps. */
  readonly memorySeed: number;
}

export class GroupNodes {
  /** Data holders first, in the order of the map that creates the group. */
  readonly all: readonly GroupNode[];
  /** Whether memory is occasionally low for a moment. */
  isMemoryUnreliable = false;
  hasBacklogSpace = true;
  private readonly deps: GroupNodesDeps;
  private readonly memoryPrng: Prng;
  /** The number of the newest incarnation of any node. */
  private incarnations = 0;

  /** Starts all nodes. */
  constructor(deps: GroupNodesDeps) {
    this.deps = deps;
    this.memoryPrng = new Prng(deps.memorySeed);
    this.all = Array.from({ length: deps.k + deps.m }, (_, i) => ({
      nodeId: `n${i + 1}` as NodeId,
      self: undefined,
      replica: undefined,
      mapIndex: 0,
      effects: [],
    }));
    this.startAll();
  }

  /** @param shardPosition from 0 */
  at(shardPosition: number): GroupNode {
    const node = this.all[shardPosition];
    assert(node !== undefined, 'a node has a position');
    return node;
  }

  /** Returns the node that runs exactly this incarnation. */
  findLive(member: GroupMember): GroupNode | undefined {
    return this.all.find(({ self }) => self !== undefined && sameMember(self, member));
  }

  /** Returns the node that considers itself the primary of the partition, or any one if there are several. */
  serving(position: number): GroupNode | undefined {
    const first = this.deps.prng.below(this.all.length);
    const rotated = [...this.all.slice(first), ...this.all.slice(0, first)];
    return rotated.find(({ replica }) => replica?.primary(position)?.serving === true);
  }

  /** Starts a new incarnation of a node that is down. */
  start(node: GroupNode): void {
    assert(node.self === undefined, 'one incarnation at a time');
    node.self = { nodeId: node.nodeId, incarnation: ++this.incarnations as Incarnation };
    node.mapIndex = 0;
  }

  /** Restarts every node that is down. */
  startAll(): void {
    for (const node of this.all) if (node.self === undefined) this.start(node);
  }

  /** Kills a node, which loses all its data. */
  kill(node: GroupNode): void {
    node.self = undefined;
    node.replica = undefined;
  }

  /** Creates an empty replica for `self`, when it gets the first map with the group. */
  newReplica(self: GroupMember, group: Group, effects: Effect[]): GroupReplica {
    const { k, m, codec } = this.deps;
    const hash = new SipKeyHash({ low: 1, high: 2 });
    const parts = { self, k, m, hash, codec, memory: this.newMemory(), layout: LAYOUT, maxKeyBytes: MAX_KEY_BYTES };
    const resync = {
      segmentsPerStep: this.memoryPrng.pick([8, 512]),
    };
    return new GroupReplica({ ...parts, ...resync, port: recordingPort(effects) }, group);
  }

  private newMemory(): NodeMemory {
    const memory = unlimitedMemory();
    memory.hasSpace = () => !this.isMemoryUnreliable || this.memoryPrng.below(LOW_MEMORY_ONE_IN) > 0;
    memory.hasCacheSpace = (kind) =>
      kind !== 'backlog' ||
      (this.hasBacklogSpace && (!this.isMemoryUnreliable || this.memoryPrng.below(NO_BACKLOG_SPACE_ONE_IN) > 0));
    return memory;
  }
}
