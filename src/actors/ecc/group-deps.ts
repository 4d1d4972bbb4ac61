/** What the groups of one node share: memory, threads, links and clocks. */
import type { DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Repacking } from '../../store/segments/repacking.js';
import type { KeyWrite } from '../../store/requests.js';
import type { ScriptEngine } from '../../store/scripts.js';
import type { KeyWatch } from '../../store/watch/key-watch.js';
import type { PendingRequest } from '../data/pending-request.js';
import type { PieceSizes } from '../data/piece-sizes.js';
import type { Scheduler } from '../runtime/scheduler.js';
import type { Slices } from '../runtime/slices.js';
import type { GroupSteps } from './group-steps.js';
import type { NearRules } from './partition/near-holds.js';
import type { DataLinks } from './ports.js';
import type { RebuildScheduler } from '../recovery/rebuild-scheduler.js';
import type { ReplicaSpec } from './replica.js';
import type { RebuildPool } from '../recovery/segment-solver.js';
import type { ShardBuffers } from '../recovery/shard-buffers.js';
import type { UnavailableGroups } from './unavailable-groups.js';

/** What the node gives them. */
export interface NodeDeps {
  readonly spec: ReplicaSpec;
  readonly pool: RebuildPool;
  readonly links: Pick<DataLinks, 'send'>;
  readonly lease: { isHeldFor(group: number): boolean; leftMsFor(group: number): number };
  readonly nearRules: NearRules;
  /** Reads are confirmed by the other members; else the lease is enough. */
  readonly confirmsReads: boolean;
  /** Makes values smaller before they are stored. */
  readonly pack: (write: KeyWrite) => KeyWrite;
  /** What is to be stored of the value of `key`; undefined: it stays as it is. */
  packValue(key: Uint8Array, value: Uint8Array): Uint8Array | undefined;
  /** For a partition that this node leads from now on. */
  newRepacking(): Repacking;
  /** Undefined: scripts are refused. */
  readonly scripts?: ScriptEngine | undefined;
  /** Who wants to hear of keys; undefined: nobody ever does. */
  readonly watch?: KeyWatch | undefined;
  /** Of the cluster (cluster/cluster-version.ts), as it is now. */
  clusterVersion(): number;
  readonly scheduler: Scheduler;
  readonly wallMs: () => number;
  /** How large values are cut; by LIMITS if left out. */
  readonly pieceSizes?: PieceSizes | undefined;
  /** Segments of a holder that has been away for so long are rebuilt before they are asked for; 0: never. */
  readonly rebuildDelayMs: number;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Whether `shortage`, `troubles` or `diskTrouble` may have something to say. */
  readonly isHindered: () => boolean;
  shortage(): DcacheError | undefined;
  readonly troubles: UnavailableGroups;
  giveBack(pending: PendingRequest): void;
  /** Why nothing can be written now, while the journal waits for a disk that has failed. */
  diskTrouble(): DcacheError | undefined;
  /** Whether acknowledgements wait for a disk that has failed or hangs. */
  isDiskStuck(): boolean;
  /** What this node has read of that group from its disk is less than it had acknowledged. */
  onOldDisk(group: number): void;
}

/** What LocalGroups adds for each of its groups. */
export interface GroupDeps extends NodeDeps {
  readonly buffers: ShardBuffers;
  /** For upkeep, which may wait. */
  readonly slices: Slices;
  readonly turns: RebuildScheduler;
  readonly steps: GroupSteps;
  /** Scrubs this stripe soon. */
  suspect(group: number, stripe: number): void;
  /** Lets the cores of all groups say what is to be done, and does it. */
  pump(): void;
  /** The same for that group, once in the next turn. */
  pumpLater(group: number): void;
}
