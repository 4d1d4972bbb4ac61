/** Implements Raft mode in the simulator. Every node has a replica of the store, to which it applies the log. */
import { Compression } from '../../src/actors/compression/compression.js';
import type { ControlRequests } from '../../src/actors/control/control-options.js';
import type { ControlEvent } from '../../src/actors/control/events.js';
import type { DataPlane } from '../../src/actors/data/data-plane.js';
import { WorkingMemory } from '../../src/service/working-memory.js';
import { DataSide } from '../../src/actors/raft-mode/data-side.js';
import { Router } from '../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../src/actors/raft-mode/state-machine.js';
import { storeToCut } from '../../src/actors/raft-mode/store-to-cut.js';
import { Captures } from '../../src/actors/snapshots/capture.js';
import { assert } from '../../src/base/assert.js';
import { ENTRY_KIND } from '../../src/base/entry-kind.js';
import { LIMITS } from '../../src/base/limits.js';
import { NULL_METRICS } from '../../src/base/metrics.js';
import type { DictionaryCommand } from '../../src/core/cluster/dictionaries/dictionaries.js';
import { decodeDictionaryCommand } from '../../src/core/cluster/dictionaries/dictionary-codec.js';
import type { ValueCompressor } from '../../src/core/compression/value-compressor.js';
import type { Entry } from '../../src/core/raft/types.js';
import { decodeWriteBatch } from '../../src/core/store/log/write-batch.js';
import type { Caller, WriteReply } from '../../src/protocol/replies.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { SegmentKvStore } from '../../src/core/store/segment-kv-store.js';
import { STANDARD_LAYOUT } from '../../src/core/store/segments/layout.js';
import type { KvStore } from '../../src/core/store/store.js';
import { KeyEventBuffer } from '../../src/core/store/watch/key-event-buffer.js';
import { pinTo } from '../../src/net/grpc/cluster-pin.js';
import { MapStore } from '../oracle/map-store.js';
import { findLeaks } from '../support/leftovers.js';
import { countByDictionary } from './compressed-records.js';
import { DictionaryCounts } from './dictionary-counts.js';
import { RAFT_FAULTS } from './fault-counts.js';
import { FAULTS } from './fault-kinds.js';
import { HASH_KEYS, historyKeysOf } from './hashes.js';
import { historyKeys } from './history-operations.js';
import type { Invariants } from './invariants.js';
import { issuerIn } from './issuer.js';
import type { SimNode } from './node.js';
import { SIM_PIECES } from './piece-sizes.js';
import { RequestSender } from './requests.js';
import { minLimitOf } from './scenario/node-parameters.js';
import type { StoreKind } from './scenario/parameters.js';
import { simCompression } from './sim-compression.js';
import type { PlaneDeps, PlaneSetup, SimMode, SimPlane } from './sim-mode.js';
import { SimSnapshotFiles } from './snapshot-files.js';
import type { World } from './world.js';

/** The node's state machine, with checks. */
class CheckedStateMachine extends StateMachine {
  private readonly host: string;
  private readonly invariants: Invariants;

  constructor(host: string, invariants: Invariants, store: KvStore) {
    super(store);
    this.host = host;
    this.invariants = invariants;
  }

  override apply(entry: Entry): readonly (WriteReply | undefined)[] {
    this.invariants.onApply(this.host, this.appliedIndex, entry);
    const replies = super.apply(entry);
    this.invariants.onApplied(this.host, this.appliedIndex, () => this.store.stateHash());
    if (entry.type === 'normal' && entry.data[0] === ENTRY_KIND.dictionaries)
      this.onDropped(decodeDictionaryCommand(entry.data));
    return replies;
  }

  private onDropped({ type, number }: DictionaryCommand): void {
    if (type !== 'drop-dictionary' || !(this.store instanceof SegmentKvStore)) return;
    if (!countByDictionary(this.store.segmentStore.partition).has(number)) return;
    this.invariants.fail('I22: a dictionary goes when nothing needs it', `${this.host} has values that need ${number}`);
  }
}

/** Both stores give the same guarantees, so a failure with only one of them is a bug in that store. */
function newStore(kind: StoreKind, compressor: ValueCompressor, keyEvents: KeyEventBuffer): KvStore {
  return kind === 'map' ? new MapStore() : new SegmentKvStore({ compressor, keyEvents });
}

/** It is wired as in src/node/raft-plane.ts. */
export class RaftSimPlane implements SimPlane {
  readonly map = undefined;
  readonly stateMachine: StateMachine;
  readonly captures: Captures;
  private readonly router: Router;
  private readonly compression: Compression;
  private readonly dataSide: DataSide;

  constructor(world: World, { host, thread, prng, clock, disk, memoryRules, ...parts }: PlaneDeps) {
    const submit = (requests: ControlRequests, onHandled: () => void): void => parts.submit(requests, onHandled);
    const compression: Compression = new Compression({
      options: world.parameters.compresses ? simCompression(thread, prng.fork(), world) : undefined,
      scheduler: thread,
      logger: world.logger.child(`${host} compression`),
      metrics: NULL_METRICS,
      maxBytes: Math.min(LIMITS.maxCompressedBytes, STANDARD_LAYOUT.fragmentAboveBytes),
      submit,
      view: () => (this.router.isSuspect ? undefined : this.router.currentView),
      stores: () => (store instanceof SegmentKvStore ? [store.segmentStore] : []),
    });
    this.compression = compression;
    const keyEvents = new KeyEventBuffer(parts.watch);
    const store = newStore(world.parameters.store, compression.compressor, keyEvents);
    this.stateMachine = new CheckedStateMachine(host, world.invariants, store);
    this.router = new Router({
      containment: parts.containment,
      stateMachine: this.stateMachine,
      issuer: issuerIn(world, () => clock.nowMs()),
      forwarder: new RequestSender(world, { host, thread }, prng.fork(), pinTo(parts.clusterId)),
      scheduler: thread,
      workingMemory: new WorkingMemory({ scheduler: thread }),
      wallMs: () => clock.nowMs(),
      memoryRules,
      pieceSizes: SIM_PIECES,
      defersBatches: (nowMs) => this.captures.gate.defersBatches(nowMs),
      logger: world.logger.child(`${host} router`),
      compression,
      scripts: parts.scripts,
      keyEvents,
      submit,
    });
    this.compression.start();
    this.dataSide = new DataSide({
      containment: parts.containment,
      wallMs: () => clock.nowMs(),
      scheduler: thread,
      router: this.router,
      compression,
      stateMachine: this.stateMachine,
      files: new SimSnapshotFiles(disk.folder, thread, world.parameters.disk.maxFileStepMs, prng.fork()),
      logger: world.logger.child(`${host} data`),
      onSnapshotWritten: (written) => parts.sendToControl((control) => control.snapshotWritten(written)),
      onFailure: (error) => parts.onDefect(error),
    });
    this.captures = new Captures({
      scheduler: thread,
      compressor: compression.compressor,
      registry: () => this.router.currentView?.registry,
      partitions: () => {
        assert(store instanceof SegmentKvStore, 'a backup copies segments');
        return storeToCut(store, this.router, this.dataSide);
      },
    });
  }

  get notServing(): string | undefined {
    return this.router.notServing;
  }

  get isRestoring(): boolean {
    return this.router.isRestoring;
  }

  get isSuspect(): boolean {
    return this.router.isSuspect;
  }

  ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void {
    this.router.ask(request, timeoutMs, forwarded, caller);
  }

  onEvents(events: readonly ControlEvent[]): void {
    this.dataSide.onEvents(events);
  }

  onStopping(): void {
    this.router.logReadMarks();
  }

  leave(): ReturnType<DataPlane['leave']> {
    return Promise.resolve();
  }

  drain(): ReturnType<DataPlane['drain']> {
    return this.router.drain();
  }

  stop(): void {
    this.captures.stop();
    this.compression.stop();
    this.router.stop();
    this.dataSide.stop();
  }
}

export class RaftMode implements SimMode {
  readonly faultKinds = FAULTS;
  readonly earlyEndReason = undefined;
  readonly keysToRead = [];
  readonly faults = RAFT_FAULTS;
  readonly maxMinReplicas = 0;
  private readonly world: World;
  /** The running incarnation's state, by host. */
  private readonly planes = new Map<string, RaftSimPlane>();
  private readonly dictionaries = new DictionaryCounts();
  private seenIndex = 0;
  private lastEviction = { host: '', index: 0 };

  constructor(world: World) {
    this.world = world;
  }

  nodeIdentity(_dataAddress: string): ReturnType<SimMode['nodeIdentity']> {
    return { mode: 'raft', dataAddress: '', k: 0, m: 0 };
  }

  newPlane(deps: PlaneDeps): PlaneSetup {
    const plane = new RaftSimPlane(this.world, deps);
    this.planes.set(deps.host, plane);
    return { plane, controlOptions: {}, controlDeps: {} };
  }

  onEvent(host: string, event: ControlEvent): void {
    // world.invariants checks everything else that control sides do.
    if (event.type === 'dictionaries') this.dictionaries.onDictionaries(event.dictionaries);
    for (const { index, type, data } of event.type === 'committed' ? event.entries : []) {
      if (index <= this.seenIndex || type !== 'normal' || data[0] !== ENTRY_KIND.writes) continue;
      this.seenIndex = index;
      for (const write of decodeWriteBatch(data).writes) this.world.kinds.onRequest(write, host);
    }
  }

  get primaries(): readonly (string | undefined)[] {
    return [this.world.leader()?.host];
  }

  get minLimitBytes(): number {
    return minLimitOf(this.world.parameters);
  }

  /** Every node applies an eviction, also after a restart. To clients, it happens when the first one does. */
  onEvicted(host: string, key: string): void {
    const { history, time, parameters, disturbances } = this.world;
    const index = this.planes.get(host)?.stateMachine.appliedIndex ?? 0;
    const last = this.lastEviction;
    if (index < last.index || (index === last.index && host !== last.host)) return;
    this.lastEviction = { host, index };
    disturbances.onEvicted(key);
    const keys = HASH_KEYS.includes(key)
      ? historyKeysOf(key)
      : historyKeys(parameters.workload).filter((each) => each === key);
    for (const each of keys)
      history.invoke('eviction', { key: each, input: { type: 'lose' } }, time.nowMs).done({ type: 'lose' }, time.nowMs);
  }

  onHeartbeat(): void {
    // Only nodes of ecc mode send any.
  }

  onPeerMessage(): void {
    // Voters do not change when a node is down.
  }

  onHealed(): void {
    // Healing the network and the nodes heals everything in this mode.
  }

  onEnded(host: string): void {
    this.planes.delete(host);
  }

  check(): void {
    // The invariants are checked where they apply: in disks, control sides and state machines.
  }

  divergence(): string | undefined {
    const { world } = this;
    const leader = world.leader();
    if (leader === undefined) return 'nobody leads';
    for (const node of world.nodes) {
      const problem = node.beingReplaced ? 'is being replaced' : this.problemOf(node, leader);
      if (problem !== undefined) return `${node.host} ${problem}`;
    }
    for (const [host, { stateMachine }] of this.planes) {
      // Between two time slices of an entry, the store is ahead of the applied index.
      if (stateMachine['pending'] !== undefined) return `${host} is applying an entry`;
      world.invariants.compareState(host, stateMachine.appliedIndex, stateMachine.store.stateHash());
      const { store } = stateMachine;
      if (!store.batches.isEmpty) return `I52: ${host} keeps a staged batch`;
      const left = store instanceof SegmentKvStore ? findLeaks(store.segmentStore) : undefined;
      if (left !== undefined) return `I26: ${left}`;
    }
    return undefined;
  }

  counts(): Readonly<Record<string, number>> {
    return this.dictionaries.counts();
  }

  checkAtEnd(): void {
    // `divergence` has compared everything.
  }

  private problemOf(node: SimNode, leader: SimNode): string | undefined {
    const problem = followerProblem(node, leader);
    if (problem !== undefined) return problem;
    if (this.planes.get(node.host)?.isSuspect === true) return 'has a suspect store';
    const applied = this.planes.get(node.host)?.stateMachine.appliedIndex;
    const needed = this.planes.get(leader.host)?.stateMachine.appliedIndex;
    return applied === needed ? undefined : `has applied ${applied} of ${needed}`;
  }
}

/**
 * Why the node does not follow `leader` as a voter; undefined when it does, or is the leader.
 * @param spareRole The role that the node must have instead, if it is not to vote.
 */
export function followerProblem(
  { proc }: SimNode,
  leader: SimNode,
  spareRole?: 'learner' | 'worker',
): string | undefined {
  const view = proc?.view;
  if (view === undefined) return 'does not run';
  const roles = spareRole === undefined ? ['leader', 'follower'] : [spareRole];
  if (!roles.includes(view.role)) return `is ${view.role}`;
  return view.leader === leader.proc?.view?.raftId ? undefined : `follows ${view.leader}`;
}
