/**
 * Tracks the nodes of one group: the incarnation at each shard position, and the state of that incarnation. A crashed
 * node returns empty, as another member with the same name. Occasionally all nodes briefly report no free memory; only
 * learners check for it.
 */
import { assert } from '../../../src/base/assert.js';
import type { Incarnation, NodeId } from '../../../src/base/ids.js';
import { Prng } from '../../../src/base/prng.js';
import { sameMember, type Group, type GroupMember } from '../../../src/cluster/map/cluster-map.js';
import type { ErasureCodec } from '../../../src/erasure/erasure-codec.js';
import { GroupReplica } from '../../../src/replication/group-replica.js';
import type { NodeMemory } from '../../../src/replication/node-memory.js';
import { SipKeyHash } from '../../../src/store/index/key-hash.js';
import { SegmentLayout } from '../../../src/store/segments/layout.js';
import { unlimitedMemory } from '../../support/unlimited-memory.js';
import { type Effect, recordingPort } from '../recording-port.js';

/** So small that a few hundred writes seal, clean and release. */
export const LAYOUT = new SegmentLayout([{ count: 0xffff, bytes: 4096 }]);
const MAX_KEY_BYTES = 100;
/** Of so many questions for room, one finds none while memory is fitful. */
const ROOM_ONE_IN = 10;

export interface GroupNode {
  readonly nodeId: NodeId;
  /** Undefined while it is down. */
  self: GroupMember | undefined;
  /** Undefined until this life has applied the map that creates the group. */
  replica: GroupReplica | undefined;
  /** How many maps it has applied. */
  mapIndex: number;
  /** What its replica has asked for, and the world has not carried out yet. */
  effects: Effect[];
}

export interface GroupNodesDeps {
  readonly k: number;
  readonly m: number;
  readonly codec: ErasureCodec;
  readonly prng: Prng;
  /** Of the numbers that decide on room: a stream of its own, since nodes draw from it inside their steps. */
  readonly roomSeed: number;
}

export class GroupNodes {
  /** Data holders first, in the order of the map that creates the group. */
  readonly all: readonly GroupNode[];
  /** Whether memory is short for a moment now and then. */
  isRoomFitful = false;
  private readonly deps: GroupNodesDeps;
  private readonly roomPrng: Prng;
  /** Of the last life that has begun, of any node. */
  private incarnations = 0;

  /** All are up. */
  constructor(deps: GroupNodesDeps) {
    this.deps = deps;
    this.roomPrng = new Prng(deps.roomSeed);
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
    assert(node !== undefined, 'a node has a place');
    return node;
  }

  /** The node whose process is in this very life. */
  living(member: GroupMember): GroupNode | undefined {
    return this.all.find(({ self }) => self !== undefined && sameMember(self, member));
  }

  /** Whoever serves the partition, by its own account; any of them if several believe that they do. */
  serving(position: number): GroupNode | undefined {
    const first = this.deps.prng.below(this.all.length);
    const inTurn = [...this.all.slice(first), ...this.all.slice(0, first)];
    return inTurn.find(({ replica }) => replica?.primary(position)?.serving === true);
  }

  /** A new life, of a node that is down. */
  start(node: GroupNode): void {
    assert(node.self === undefined, 'one life at a time');
    node.self = { nodeId: node.nodeId, incarnation: ++this.incarnations as Incarnation };
    node.mapIndex = 0;
  }

  /** Every node that is down. */
  startAll(): void {
    for (const node of this.all) if (node.self === undefined) this.start(node);
  }

  /** With all that it held. */
  die(node: GroupNode): void {
    node.self = undefined;
    node.replica = undefined;
  }

  /** The first map that names the group has come to `self`, which holds nothing. */
  newReplica(self: GroupMember, group: Group, effects: Effect[]): GroupReplica {
    const { k, m, codec } = this.deps;
    const hash = new SipKeyHash({ low: 1, high: 2 });
    const parts = { self, k, m, hash, codec, memory: this.newMemory(), layout: LAYOUT, maxKeyBytes: MAX_KEY_BYTES };
    return new GroupReplica({ ...parts, port: recordingPort(effects) }, group);
  }

  private newMemory(): NodeMemory {
    const memory = unlimitedMemory();
    memory.hasSpace = () => !this.isRoomFitful || this.roomPrng.below(ROOM_ONE_IN) > 0;
    return memory;
  }
}
