/**
 * Abstracts what differs between dcache's modes in a simulation: the data side of a process, the faults and the
 * invariants. Each run has one implementation, from raft-mode.ts or ecc/ecc-mode.ts.
 */
import type { ControlActor } from '../../src/actors/control/control-actor.js';
import type { ControlOptions, ControlDeps, ControlRequests } from '../../src/actors/control/control-options.js';
import type { ControlEvent } from '../../src/actors/control/events.js';
import type { DataPlane } from '../../src/actors/data/data-plane.js';
import type { Prng } from '../../src/base/prng.js';
import type { Heartbeat } from '../../src/cluster/leases/heartbeat.js';
import type { NodeIdentity } from '../../src/cluster/membership/node-identity.js';
import type { PeerMessage } from '../../src/raft/messages.js';
import type { MemoryRules } from '../../src/store/reclaim/memory-cap.js';
import type { KeyWatch } from '../../src/store/watch/key-watch.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import type { HistoryEvent } from '../checker/recorder.js';
import type { WallClock } from './clock.js';
import type { SimDisk } from './disk.js';
import type { FaultKind } from './fault-counts.js';
import type { Mishap } from './mishap-kinds.js';
import type { SimThread } from './thread.js';

/** The data side of one life, on its main thread. */
export type SimPlane = Pick<
  DataPlane,
  'ask' | 'tryFastRead' | 'holdable' | 'whenSettled' | 'onEvents' | 'leave' | 'drain' | 'stop' | 'map'
>;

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
  /** Whose the node is, as its main thread knows it; empty until then. */
  readonly clusterId: () => string;
  /** To the control side, which calls `onTaken` when it has handled them. */
  submit(requests: ControlRequests, onTaken: () => void): void;
  /** Has the control side do something, later and on its thread. */
  tellControl(task: (control: ControlActor) => void): void;
  onDefect(error: unknown): void;
}

/** A plane, and what the control side of the same life needs for it. */
export interface PlaneSetup {
  readonly plane: SimPlane;
  readonly controlOptions: Partial<ControlOptions>;
  readonly controlParts: Partial<ControlDeps>;
}

export interface SimMode {
  /** The part of a node's speaker that depends on the mode. @param dataAddress of its machine */
  nodeIdentity(dataAddress: string): Pick<NodeIdentity, 'mode' | 'dataAddress' | 'k' | 'm'>;
  readonly mishaps: readonly Mishap[];
  /** Kinds of faults that there are. */
  readonly faults: readonly FaultKind[];
  newPlane(deps: PlaneDeps): PlaneSetup;
  /** A control side tells its main thread. */
  onEvent(host: string, event: ControlEvent): void;
  /** A node has heard a heartbeat of another one. */
  onHeartbeat(host: string, heartbeat: Heartbeat): void;
  onPeerMessage(host: string, message: PeerMessage): void;
  /** A life has ended: its memory is gone. */
  onEnded(host: string): void;
  /** Called after each event of the run. */
  check(): void;
  /** In what the healed cluster is not as it should be; undefined when all is well. */
  disagreement(): string | undefined;
  /** Everything works again. */
  onHealed(): void;
  /** Why the run ends here without having failed; undefined while it goes on. */
  readonly ended: string | undefined;
  /** Keys that are read once more after the recovery. */
  readonly keysToRead: readonly string[];
  /** What was done and looked at, for people; the same names in every run of the mode. */
  counts(): Readonly<Record<string, number>>;
  /** Called once, when the cluster has recovered. */
  checkAtEnd(): void;
  /** The history as it has to be linearizable; left out: as it is. */
  judged?(events: readonly HistoryEvent<KvInput, KvResult>[]): readonly HistoryEvent<KvInput, KvResult>[];
}
