/** Defines the dependencies that a node's groups share: memory, threads, links and clocks. */
import type { DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { Slices } from '../../base/scheduling/slices.js';
import type { KeyWrite } from '../../core/store/requests.js';
import type { ScriptEngine } from '../../core/store/scripts.js';
import type { Recompression } from '../../core/store/compression/recompression.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import type { NearRules } from '../../service/near/near-holds.js';
import type { PendingRequest } from '../data/pending-request.js';
import type { PieceSizes } from '../data/piece-sizes.js';
import type { TransactionGate } from '../data/transaction-gate.js';
import type { WorkingMemory } from '../data/working-memory.js';
import type { RebuildScheduler } from '../recovery/rebuild-scheduler.js';
import type { RebuildPool } from '../recovery/segment-solver.js';
import type { ShardBuffers } from '../recovery/shard-buffers.js';
import type { GroupSteps } from './group-steps.js';
import type { DataLinks } from './ports.js';
import type { ReplicaSpec } from './replica.js';
import type { CoordinatorState, PartitionRoutes } from './transactions/transaction-deps.js';
import type { UnavailableGroups } from './unavailable-groups.js';

/** The dependencies that the node provides to its groups. */
export interface NodeDeps {
  readonly spec: Omit<ReplicaSpec, 'k' | 'm' | 'codec'>;
  /** See ShardStoreDeps. */
  readonly recoveryRate: number;
  readonly links: Pick<DataLinks, 'send'>;
  readonly lease: { isHeldFor(group: number): boolean; remainingMsFor(group: number): number };
  readonly nearRules: NearRules;
  /** Whether reads are confirmed by the other members. Otherwise the lease suffices. */
  readonly confirmsReads: boolean;
  /** Compresses a write's values before they are stored. */
  readonly pack: (write: KeyWrite) => KeyWrite;
  /** Creates the recompression state for a partition of which this node has just become primary. */
  newRecompression(): Recompression;
  /** If undefined, scripts are refused. */
  readonly scripts?: ScriptEngine | undefined;
  /** The table of key watchers, or undefined if there never are any. */
  readonly watch?: KeyWatch | undefined;
  /** Returns the current cluster version (cluster/cluster-version.ts). */
  clusterVersion(): number;
  /** Returns the setting `min-replicas-to-write`. */
  minReplicas(): number;
  /** Returns the start of the pause of expiry, if there is one. */
  readonly pausedSinceMs?: (() => number | undefined) | undefined;
  readonly scheduler: Scheduler;
  readonly wallMs: () => number;
  /** How large values are split. Defaults to the values in LIMITS. */
  readonly pieceSizes?: PieceSizes | undefined;
  /** After a holder has been down this long, its segments are rebuilt proactively. 0 means never. */
  readonly rebuildDelayMs: number;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Returns whether `shortage`, `troubles` or `diskProblem` may report a problem. */
  readonly isImpaired: () => boolean;
  shortage(): DcacheError | undefined;
  readonly troubles: UnavailableGroups;
  readonly routes: PartitionRoutes;
  readonly gate: TransactionGate;
  readonly coordinatorState: CoordinatorState;
  readonly workingMemory: WorkingMemory;
  release(pending: PendingRequest): void;
  /** Returns the error for writes while the journal waits for a failed disk. */
  diskProblem(): DcacheError | undefined;
  /** Whether acknowledgements wait for a disk that has failed or hangs. */
  isDiskStuck(): boolean;
  /** Called when the data that this node restored for that group from disk is less than it had acknowledged. */
  onOldDisk(group: number): void;
}

/** The dependencies that LocalGroups adds for each of its groups. */
export interface GroupDeps extends NodeDeps {
  readonly spec: ReplicaSpec;
  readonly pool: RebuildPool;
  readonly buffers: ShardBuffers;
  /** Time slices for maintenance, which can be deferred. */
  readonly slices: Slices;
  readonly turns: RebuildScheduler;
  readonly steps: GroupSteps;
  /** Scrubs this stripe soon. */
  suspect(group: number, stripe: number): void;
  /** Steps the cores of all groups and carries out their output. */
  pump(): void;
  /** Steps that group once, in the next event-loop iteration. */
  pumpLater(group: number): void;
}
