/** Assembles a node's groups, once the cluster id that seeds the key hash and the first map are known. */
import { appliedVersion } from '../../base/features.js';
import type { ClusterId, NodeId } from '../../base/ids.js';
import { DEFAULT_ECC_TIMINGS } from '../../core/cluster/leases/ecc-timings.js';
import type { ClusterMap } from '../../core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../../core/cluster/placement/shard-counts.js';
import { widestCodeOf } from '../../core/cluster/reshape/reshape.js';
import { NodeMemory } from '../../core/replication/memory/node-memory.js';
import { TransferPace } from '../../core/replication/resync/transfer-pace.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { nearRules } from '../../service/near/near-holds.js';
import type { Compression } from '../compression/compression.js';
import type { DataPeers } from './data-peers.js';
import type { Checkpoints } from './disk/checkpoints.js';
import type { EccRouter } from './ecc-router.js';
import { LocalGroups, type LocalGroupsDeps } from './local-groups.js';
import type { Coding, ShardStoreDeps } from './ports.js';
import { CoordinatorState } from './transactions/transaction-deps.js';

type ForwardedDeps =
  | 'restoredImages'
  | 'historyOf'
  | 'onOldDisk'
  | 'lease'
  | 'scheduler'
  | 'troubles'
  | 'gate'
  | 'isCapturing'
  | 'onReportDue';

/** The parts of the shard store that its groups use. */
export interface OpenGroupsDeps extends Pick<LocalGroupsDeps, ForwardedDeps> {
  readonly checkpoints: Checkpoints | undefined;
  readonly compression: Compression;
  readonly peers: DataPeers;
  readonly router: EccRouter;
}

export interface OpenGroups {
  readonly groups: LocalGroups;
  readonly memory: NodeMemory;
  readonly pace: TransferPace;
}

export function openGroups(
  deps: ShardStoreDeps,
  parts: OpenGroupsDeps,
  clusterId: ClusterId,
  map: ClusterMap,
): OpenGroups {
  const { self, wallMs, memoryRules, scrubIntervalMs, rebuildDelayMs, logger, metrics, newReplica } = deps;
  const { compression, peers, router, ...passed } = parts;
  const { checkpoints } = parts;
  const { k, m } = widestCodeOf(map);
  const codings = new Map<string, Coding>();
  checkpoints?.applySetting();
  const shape = { k, m, layout: deps.layout ?? STANDARD_LAYOUT, shardCounts: shardCountsOf(map, self.nodeId) };
  const memory = new NodeMemory(parts.restoredImages.pool, memoryRules, shape, deps.buffers);
  const backlogBytes = (to: NodeId): number => peers.links?.backlogBytes(to) ?? 0;
  const pace = new TransferPace({ bytesPerSecond: deps.recoveryRate, backlogBytes });
  const groups = new LocalGroups({
    ...passed,
    spec: { self, clusterId, memory, compressor: compression.compressor, pace },
    pack: (write) => compression.writes.of(write),
    newRecompression: () => compression.newRecompression(true),
    scripts: deps.scripts,
    watch: deps.watch,
    ...(newReplica === undefined ? {} : { newReplica }),
    diskProblem: () => checkpoints?.refusal,
    isDiskStuck: () => checkpoints?.isStuck === true,
    codingOf: (code) => {
      const name = `${code.k} ${code.m}`;
      const coding = codings.get(name) ?? deps.openCoding(code.k, code.m);
      codings.set(name, coding);
      return coding;
    },
    recoveryRate: deps.recoveryRate,
    hasUnsavedGroups: () => (checkpoints?.unsavedGroups ?? 0) > 0,
    links: { send: (to, message) => peers.links?.send(to, message) },
    nearRules: nearRules(deps.driftPercent ?? DEFAULT_ECC_TIMINGS.driftPercent, memoryRules),
    minReplicas: deps.minReplicas ?? (() => 0),
    pausedSinceMs: deps.pausedSinceMs,
    confirmsReads: deps.confirmsReads ?? false,
    clusterVersion: () => appliedVersion(router.currentView),
    wallMs,
    pieceSizes: deps.pieceSizes,
    scrubIntervalMs,
    rebuildDelayMs,
    logger,
    metrics,
    isImpaired: () => router.isImpaired || checkpoints?.failure !== undefined,
    shortage: () => router.shortage,
    routes: router,
    coordinatorState: new CoordinatorState(),
    workingMemory: deps.workingMemory,
    release: (pending) => router.release(pending),
    onRolesChanged: () => router.onRolesChanged(),
  });
  return { groups, memory, pace };
}
