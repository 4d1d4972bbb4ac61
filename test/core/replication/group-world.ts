/**
 * Runs one group of real GroupReplicas under random interleavings. Links deliver in order and break, and the map
 * reaches each node at its own pace. Nodes crash and return empty, or are briefly short of memory. Writes go to
 * whichever node serves. The seed determines everything, because all parts draw from one random stream. There are no
 * leases: a node that leaves the group has either crashed or released it.
 *
 * This file holds the control flow: what happens next, and which part is notified. The parts and the invariants are in
 * group-world/.
 */
import { Prng } from '../../../src/base/prng.js';
import type { Group } from '../../../src/core/cluster/map/cluster-map.js';
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../src/core/erasure/xor-kernel.js';
import type { Primary } from '../../../src/core/replication/primary.js';
import { AcknowledgedValues } from './group-world/acknowledged-values.js';
import { QuiescenceChecker } from './group-world/at-rest.js';
import { CommittedEntries } from './group-world/committed-entries.js';
import { FaultInjector } from './group-world/fault-injector.js';
import { GroupLinks } from './group-world/group-links.js';
import { GroupNodes, type GroupNode } from './group-world/group-nodes.js';
import { MapLeader } from './group-world/map-leader.js';
import { MessageDuplicator } from './group-world/message-duplicator.js';
import { SegmentCounts } from './group-world/segment-counts.js';
import { SegmentRebuilds } from './group-world/segment-rebuilds.js';
import { flushWithoutClear } from '../../support/header-flush.js';

const STEPS_PER_WRITE = 12;
const KEYS = 20;
/** No run lasts this long. */
const DISTANT_MS = 2 ** 44;
const VALUE_BYTES = [8, 60, 300, 900, 9000];

export class GroupSimulation {
  readonly k: number;
  readonly faults: FaultInjector;
  private readonly prng: Prng;
  private readonly members: GroupNodes;
  private readonly links: GroupLinks;
  private readonly leader: MapLeader;
  private readonly repeated: MessageDuplicator;
  private readonly rebuilds: SegmentRebuilds;
  private readonly entries: CommittedEntries;
  private readonly acknowledged = new AcknowledgedValues();
  private readonly segments = new SegmentCounts();
  private readonly rest: QuiescenceChecker;
  private nowMs = 1_000_000;
  private steps = 0;
  private writes = 0;
  private flushes = 0;
  private replays = 0;
  private discards = 0;

  constructor(seed: number, k: number, m: number, hasBacklogSpace = true) {
    const prng = new Prng(seed);
    const codec = new ErasureCodec(erasureCode(k, m), loopKernel);
    this.k = k;
    this.prng = prng;
    const nodes = new GroupNodes({ k, m, codec, prng, memorySeed: seed });
    nodes.hasBacklogSpace = hasBacklogSpace;
    const links = new GroupLinks({
      nodes: nodes.all,
      prng,
      nowMs: () => this.nowMs,
      steps: () => this.steps,
      onReported: (node) => this.execute(node),
      onDelivered: (from, to, message) => {
        if (message.type === 'discard-reply') this.discards += message.segments.length;
        if (to.self !== undefined) this.segments.onDelivered(to.self, message);
        this.execute(to);
        if (to.self !== undefined) this.repeated.onDelivered(from, to.self, message);
      },
    });
    const leader = new MapLeader(nodes, k, m);
    this.members = nodes;
    this.links = links;
    this.leader = leader;
    this.repeated = new MessageDuplicator(nodes, prng);
    this.rebuilds = new SegmentRebuilds(nodes, codec, prng, k);
    this.entries = new CommittedEntries(nodes, k);
    this.faults = new FaultInjector({ k, prng, nodes, links, leader });
    this.rest = new QuiescenceChecker({
      k,
      codec,
      nodes,
      links,
      rebuilds: this.rebuilds,
      acknowledged: this.acknowledged,
    });
  }

  /** The nodes by position, with the data holders first. */
  get nodes(): readonly GroupNode[] {
    return this.members.all;
  }

  /** The group according to the newest map. */
  get group(): Group {
    return this.leader.group;
  }

  /** The counts of the events so far. */
  get counts() {
    return {
      writes: this.writes,
      flushes: this.flushes,
      replays: this.replays,
      discards: this.discards,
      committed: this.acknowledged.acknowledged,
      resets: this.links.resets,
      rebuilds: this.rebuilds.rebuilt,
      ...this.leader.counts,
      ...this.faults.counts,
      ...this.segments.counts,
    };
  }

  /** Whether a primary has declared a learner complete. */
  get hasDeclaration(): boolean {
    return this.nodes.some(({ replica }) => (replica?.report(this.nowMs).declarations ?? []).length > 0);
  }

  /** Performs one random step. */
  step(withFaults: boolean): void {
    this.steps++;
    this.members.isMemoryUnreliable = withFaults;
    this.nowMs += this.prng.below(5);
    const what = this.prng.below(1010);
    if (what < 480) this.links.deliverOne();
    else if (what < 636) this.write(this.prng.below(this.k));
    else if (what < 638) this.removeAllKeys(this.prng.below(this.k));
    else if (what < 640) for (let position = 0; position < this.k; position++) this.removeAllKeys(position);
    else if (what < 760) this.advanceMap(this.prng.pick(this.nodes));
    else if (what < 900) this.flush(this.prng.pick(this.nodes));
    else if (what < 960) this.leader.plan(this.nowMs);
    else if (!withFaults) this.links.connectSome();
    else if (what < 970) this.links.connectSome();
    else if (what < 976) this.links.resetSome();
    else if (what < 978) this.faults.crashSome();
    else if (what < 984) this.faults.restartSome();
    else if (what < 987) this.faults.removeSome();
    else if (what < 990) this.links.stallSome();
    else if (what < 1000) this.redeliver();
    else if (what < 1006) this.faults.resetSomeShard();
    else this.rebuilds.refoldSome();
  }

  /** Runs without faults until the group is idle. */
  settle(rounds = 4000): void {
    this.members.isMemoryUnreliable = false;
    this.links.clearStalls();
    for (let round = 0; round < rounds; round++) {
      this.nowMs += 5;
      this.healAll();
      this.rebuilds.refoldSome();
      let budget = 200;
      while (budget-- > 0 && this.links.deliverOne());
      this.leader.plan(this.nowMs);
      if (round % 10 === 9 && this.rest.isReached(this.group)) return;
    }
    throw new Error(`the group did not settle: ${JSON.stringify(this.group)}`);
  }

  /** Throws if an acknowledged write is missing or members differ. Call it after `settle`. */
  check(): void {
    this.rest.check(this.nowMs);
  }

  /**
   * Delivers one message at a time, without faults, until `isDone` returns true for the number of delivered messages.
   */
  run(isDone: (delivered: number) => boolean): number {
    let delivered = 0;
    for (let round = 0; round < 4000; round++) {
      if (isDone(delivered)) return delivered;
      this.leader.plan(this.nowMs);
      if (this.turn()) delivered++;
    }
    throw new Error(`the run did not end: ${JSON.stringify(this.group)}`);
  }

  /**
   * Writes while the map stays unchanged.
   * @param onStep Called before each step with the number of steps so far. Returning true stops the writes.
   */
  writeSome(count: number, onStep: (steps: number) => boolean = () => false): void {
    let steps = 0;
    for (let i = 0; i < count; i++) {
      this.write(i % this.k);
      for (let step = 0; step < STEPS_PER_WRITE; step++) {
        if (onStep(steps++)) return;
        this.turn();
      }
    }
  }

  /** Restarts the learners, as a new Raft leader without any state does. */
  renewEpoch(): void {
    this.leader.renew();
  }

  /** Lets every node do its pending work, and delivers one message if there is one. */
  private turn(): boolean {
    this.nowMs += 1;
    this.healAll();
    return this.links.deliverOne();
  }

  /** Starts and connects all nodes, and lets each apply a new map and send its messages. */
  private healAll(): void {
    for (const node of this.nodes) {
      if (node.self === undefined) this.members.start(node);
      this.advanceMap(node);
    }
    this.links.connectAll();
    for (const node of this.nodes) this.flush(node);
  }

  private write(position: number): void {
    const { prng } = this;
    const node = this.members.serving(position);
    const primary = node?.replica?.primary(position);
    if (node?.self === undefined || primary?.serving !== true || primary.isFull) return;
    primary.store.partition.formats.logsSparseReleases = primary.store.partition.formats.logsOverrides = true;
    primary.store.partition.formats.logsPlugs = true;
    const key = `key-${prng.below(KEYS)}`;
    const isDelete = prng.below(6) === 0;
    const value = isDelete ? undefined : `${this.writes}`.padEnd(prng.pick(VALUE_BYTES), '.');
    const bytes = new TextEncoder().encode(key);
    // A key that may lie in a folded segment has to be read from there first.
    if (!this.rebuilds.rebuildFor(node, position, bytes)) return;
    const { store } = primary;
    const { index } = primary.change(() => {
      if (value === undefined) store.delete(bytes, this.nowMs);
      else store.set(bytes, new TextEncoder().encode(value), versionOf(primary, bytes), this.nowMs);
      if (this.writes % 3 === 0) store.setExpiry(bytes, DISTANT_MS + this.writes, this.nowMs);
    });
    this.writes++;
    if (index === 0) return;
    this.acknowledged.onWritten({ position, index, key, value, by: primary });
    this.execute(node);
  }

  private removeAllKeys(position: number): void {
    const node = this.members.serving(position);
    const primary = node?.replica?.primary(position);
    if (node === undefined || primary?.serving !== true || primary.isFull) return;
    const { index } = this.flushes % 7 > 0 ? primary.removeAllKeys() : flushWithoutClear(primary);
    this.flushes++;
    for (const [key] of [...this.acknowledged.of(position)]) {
      this.acknowledged.onWritten({ position, index, key, value: undefined, by: primary });
    }
    this.execute(node);
  }

  private flush(node: GroupNode): void {
    node.replica?.stepPasses();
    for (let position = 0; position < this.k; position++) {
      const primary = node.replica?.primary(position);
      if (primary?.serving === true && !primary.isFull) primary.discards.step(this.nowMs);
    }
    node.replica?.flush(this.nowMs);
    this.execute(node);
  }

  /** The next map reaches the node, if it is up and there is one. */
  private advanceMap(node: GroupNode): void {
    const { maps } = this.leader;
    if (node.self === undefined || node.mapIndex >= maps.length - 1) return;
    node.mapIndex++;
    const group = maps[node.mapIndex]?.groups[0];
    if (group === undefined) return;
    if (node.replica === undefined) {
      node.effects = [];
      node.replica = this.members.newReplica(node.self, group, node.effects);
      this.links.announceLinks(node);
    } else node.replica.onMap(group);
    this.execute(node);
  }

  private redeliver(): void {
    const receiver = this.repeated.redeliver(this.nowMs);
    if (receiver !== undefined) this.execute(receiver);
  }

  private execute(node: GroupNode): void {
    for (const effect of node.replica === undefined ? [] : node.effects.splice(0)) {
      switch (effect.type) {
        case 'send': {
          const to = this.nodes.find(({ nodeId }) => nodeId === effect.to);
          if (to?.self !== undefined) this.links.send(node, to, effect.message);
          break;
        }
        case 'committed':
          this.onCommitted(effect.position, effect.index, node);
          break;
        case 'segment-needed':
          if (!this.rebuilds.rebuild(node, effect.position, effect.number))
            this.rebuilds.maybeGiveUp(node, effect.position, effect.number);
          break;
        case 'replayed':
          this.replays++;
          break;
        case 'lacks-committed':
          throw new Error(`${node.nodeId} lacks what is committed`);
        case 'misdirected':
        case 'roles-changed':
          break;
      }
    }
  }

  private onCommitted(position: number, index: number, node: GroupNode): void {
    this.entries.onCommitted(position, index, node, this.leader.maps[node.mapIndex]?.groups[0]);
    this.acknowledged.onCommitted(position, index, node.replica?.primary(position));
  }
}

function versionOf(primary: Primary, key: Uint8Array): number {
  return primary.versions.nextVersion(primary.store.partition.hash.keyTag(key, 0, key.length));
}
