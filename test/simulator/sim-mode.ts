/**
 * Abstracts what differs between dcache's modes in a simulation: the data side of a process, the faults and the
 * invariants. Each run has one implementation, from raft-mode.ts or ecc/ecc-mode.ts.
 */
import type { DictionaryTrainer } from '../../src/actors/compression/dictionary-trainer.js';
import type { ControlActor } from '../../src/actors/control/control-actor.js';
import type { ControlOptions, ControlDeps, ControlRequests } from '../../src/actors/control/control-options.js';
import type { ControlEvent } from '../../src/actors/control/events.js';
import type { DataPlane } from '../../src/actors/data/data-plane.js';
import type { Checkpoints } from '../../src/actors/ecc/disk/checkpoints.js';
import type { Captures } from '../../src/actors/snapshots/capture.js';
import type { Prng } from '../../src/base/prng.js';
import type { Heartbeat } from '../../src/core/cluster/leases/heartbeat.js';
import type { NodeIdentity } from '../../src/core/cluster/membership/node-identity.js';
import type { PeerMessage } from '../../src/core/raft/messages.js';
import type { MemoryRules } from '../../src/core/store/reclaim/memory-limiter.js';
import type { ScriptEngine } from '../../src/core/store/scripts.js';
import type { KeyWatch } from '../../src/core/store/watch/key-watch.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import type { HistoryEvent } from '../checker/recorder.js';
import type { WallClock } from './clock.js';
import type { SimDisk } from './disk.js';
import type { FaultKind } from './fault-counts.js';
import type { Fault } from './fault-kinds.js';
import type { SimThread } from './thread.js';
import type { Containment } from '../../src/service/containment/containment.js';

/** The data side of one incarnation, on its main thread. */
export type SimPlane = Pick<
  DataPlane,
  'ask' | 'tryFastRead' | 'holdable' | 'whenSettled' | 'onEvents' | 'leave' | 'onStopping' | 'drain' | 'stop' | 'map'
> & {
  readonly captures: Pick<Captures, 'step'>;
  readonly checkpoints?: Checkpoints;
  readonly trainer?: DictionaryTrainer | undefined;
};

export interface PlaneDeps {
  readonly host: string;
  readonly nodeIdentity: NodeIdentity;
  readonly disk: SimDisk;
  readonly clock: WallClock;
  readonly thread: SimThread;
  readonly prng: Prng;
  readonly memoryRules: MemoryRules;
  readonly minReplicas: () => number;
  readonly watch: KeyWatch;
  readonly containment: Containment;
  readonly scripts: ScriptEngine;
  /** Returns the node's cluster as its main thread knows it, or an empty string until then. */
  readonly clusterId: () => string;
  /** Sends commands to the control side, which calls `onHandled` when it has handled them. */
  submit(requests: ControlRequests, onHandled: () => void): void;
  /** Runs a task later, on the control thread. */
  sendToControl(task: (control: ControlActor) => void): void;
  onDefect(error: unknown): void;
}

/** A data plane, and what the control side of the same incarnation needs for it. */
export interface PlaneSetup {
  readonly plane: SimPlane;
  readonly controlOptions: Partial<ControlOptions>;
  readonly controlDeps: Partial<ControlDeps>;
}

export interface SimMode {
  /**
   * Returns the part of a node's handshake identity that depends on the mode.
   * @param dataAddress The data address of its machine.
   */
  nodeIdentity(dataAddress: string): Pick<NodeIdentity, 'mode' | 'dataAddress' | 'k' | 'm'>;
  readonly faultKinds: readonly Fault[];
  /** The kinds of faults of this mode. */
  readonly faults: readonly FaultKind[];
  /** Returns the flags that a process starts with. By default they are the drawn ones. */
  memoryRulesFor?(disk: SimDisk, drawn: MemoryRules): MemoryRules;
  newPlane(deps: PlaneDeps): PlaneSetup;
  /** Called with each event from a control side to its main thread. */
  onEvent(host: string, event: ControlEvent): void;
  /** Called when a node receives a heartbeat. */
  onHeartbeat(host: string, heartbeat: Heartbeat): void;
  onPeerMessage(host: string, message: PeerMessage): void;
  /** Called when an incarnation has ended and lost its memory. */
  onEnded(host: string): void;
  /** Called after each event of the run. */
  check(): void;
  /** Returns how the healed cluster deviates from the expected state, or undefined. */
  divergence(): string | undefined;
  /** Holds back some of the replication traffic between these hosts for a moment, which is no fault by itself. */
  clog?(hosts: readonly string[], durationMs: number, prng: Prng): void;
  /** Called when all faults are healed. */
  onHealed(): void;
  /** Returns why the run ends here without a failure, or undefined if it continues. */
  readonly earlyEndReason: string | undefined;
  /** The host of each partition's primary. */
  readonly primaries: readonly (string | undefined)[];
  /** The lowest memory limit and the highest `min-replicas-to-write` that the cluster would accept now. */
  readonly minLimitBytes: number;
  readonly maxMinReplicas: number;
  /** Called when a node's store evicts a key. */
  onEvicted(host: string, key: string): void;
  /** Keys that are read once more after the recovery. */
  readonly keysToRead: readonly string[];
  /** The counts of actions and checks, with the same names in every run of the mode. */
  counts(): Readonly<Record<string, number>>;
  /** Called once, when the cluster has recovered. */
  checkAtEnd(): void;
  /** Adjusts the history before it is checked. By default it is unchanged. */
  adjustHistory?(events: readonly HistoryEvent<KvInput, KvResult>[]): readonly HistoryEvent<KvInput, KvResult>[];
}
