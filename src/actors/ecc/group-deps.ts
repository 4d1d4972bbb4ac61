/** Defines the dependencies that a node's groups share: memory, threads, links and clocks. */
import type { DcacheError } from '../../base/errors.js';
import type { Features } from '../../base/features.js';
import type { ReplicaSpec } from '../../core/replication/replica.js';
import type { Recompression } from '../../core/store/compression/recompression.js';
import type { KeyWrite } from '../../protocol/requests.js';
import type { NearRules } from '../../service/near/near-holds.js';
import type { PendingRequest } from '../data/pending-request.js';
import type { RecoveryDeps } from '../recovery.js';
import type { TransactionGate } from '../snapshots/transaction-gate.js';
import type { GroupSteps } from './group-steps.js';
import type { DataLinks, ShardStoreDeps } from './ports.js';
import type { RoomRequests } from './room-requests.js';
import type { CoordinatorState, PartitionRoutes } from './transactions/transaction-deps.js';
import type { UnavailableGroups } from './unavailable-groups.js';

type Services = 'scheduler' | 'wallMs' | 'logger' | 'metrics' | 'workingMemory' | 'scripts' | 'watch' | 'containment';
type Settings = 'recoveryRate' | 'rebuildDelayMs' | 'pieceSizes' | 'pausedSinceMs';

/** The dependencies that the node provides to its groups. */
export interface NodeDeps extends Pick<ShardStoreDeps, Services | Settings>, Pick<RecoveryDeps, 'restartGraceMs'> {
  readonly spec: Omit<ReplicaSpec, 'k' | 'm' | 'codec'>;
  readonly links: Pick<DataLinks, 'send'>;
  readonly lease: { isHeldFor(group: number): boolean; remainingMsFor(group: number): number };
  readonly nearRules: NearRules;
  /** Whether reads are confirmed by the other members. Otherwise the lease suffices. */
  readonly confirmsReads: boolean;
  /** Compresses a write's values before they are stored. */
  readonly compress: (write: KeyWrite) => KeyWrite;
  /** Creates the recompression state for a partition of which this node has just become primary. */
  newRecompression(): Recompression;
  /** Returns the setting `min-replicas-to-write`. */
  minReplicas(): number;
  readonly features: () => Features;
  /** Returns whether `shortage`, `unavailableGroups` or `diskProblem` may report a problem. */
  readonly isImpaired: () => boolean;
  shortage(): DcacheError | undefined;
  readonly unavailableGroups: UnavailableGroups;
  readonly roomRequests: RoomRequests;
  readonly routes: PartitionRoutes;
  readonly gate: TransactionGate;
  readonly coordinatorState: CoordinatorState;
  release(pending: PendingRequest): void;
  /** Returns the error for writes while the journal waits for a failed disk. */
  diskProblem(): DcacheError | undefined;
  /** Whether acknowledgements wait for a disk that has failed or hangs. */
  isDiskStuck(): boolean;
  /** Called when the data that this node restored for that group from disk is less than it had acknowledged. */
  onStaleDisk(group: number): void;
}

/** The dependencies that LocalGroups adds for each of its groups. */
export interface GroupDeps extends NodeDeps, Omit<RecoveryDeps, keyof NodeDeps> {
  readonly spec: ReplicaSpec;
  readonly steps: GroupSteps;
  /** Has the scrubber rebuild the segments that this node lacks as a data holder. */
  repairMissing(): void;
}
