/** Assembles the groups and the checkpoints of a shard store from its other parts. */
import { withoutRecycling } from '../../base/buffer-pool.js';
import { appliedVersion, featuresOf } from '../../base/features.js';
import type { ClusterId, NodeId } from '../../base/ids.js';
import { guardedScheduler } from '../../base/scheduling/scheduler.js';
import { DEFAULT_ECC_TIMINGS } from '../../core/cluster/leases/ecc-timings.js';
import { type ClusterMap, restartGraceMs } from '../../core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../../core/cluster/placement/shard-counts.js';
import { widestCodeOf } from '../../core/cluster/reshape/reshape.js';
import { versionOriginOf } from '../../core/cluster/version-origin.js';
import { FoldQueue } from '../../core/replication/fold-queue.js';
import type { ImageHistory } from '../../core/replication/image-history.js';
import { NodeMemory } from '../../core/replication/memory/node-memory.js';
import { TransferPace } from '../../core/replication/resync/transfer-pace.js';
import { observeCompletions } from '../../core/store/completions/completion-table.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { nearRules } from '../../service/near/near-holds.js';
import type { LeaseReader } from '../control/ecc/lease-memory.js';
import type { DataPlane } from '../data/data-plane.js';
import type { Captures } from '../snapshots/capture.js';
import type { DataPeers } from './data-peers.js';
import { Checkpoints } from './disk/checkpoints.js';
import type { DiskDeps } from './disk/disk-deps.js';
import type { EccRouter } from './ecc-router.js';
import type { Leave } from './leave.js';
import { LocalGroups, type LocalGroupsDeps } from './local-groups.js';
import type { ShardStoreDeps } from './ports.js';
import type { ResyncWatch } from './resync-watch.js';

/** What the groups, the checkpoints and the reports use of the shard store. */
export interface StoreParts
  extends
    Pick<DataPlane, 'compression' | 'currentView' | 'appliedIndex' | 'notServing'>,
    Pick<LocalGroupsDeps, 'restoredImages' | 'unavailableGroups' | 'roomRequests' | 'historyOf' | 'onStaleDisk'> {
  readonly map: ClusterMap;
  readonly newestIndex: number;
  readonly groups: LocalGroups | undefined;
  readonly memory: NodeMemory | undefined;
  readonly checkpoints: Checkpoints | undefined;
  readonly dictionariesToSave: NonNullable<ImageHistory['dictionaries']>;
  readonly captures: Captures;
  readonly lease: LeaseReader;
  readonly leaving: Leave;
  readonly peers: DataPeers;
  readonly resyncWatch: ResyncWatch;
  readonly router: EccRouter;
  /** Whether the store has been stopped in good order. */
  readonly isHalted: boolean;
  guarded(work: () => void): void;
  fail(error: unknown): void;
  report(): void;
}

export interface OpenGroups {
  readonly groups: LocalGroups;
  readonly memory: NodeMemory;
}

/** Call it once the cluster id, which seeds the key hash, and the first map are known. */
export function openGroups(deps: ShardStoreDeps, parts: StoreParts, clusterId: ClusterId): OpenGroups {
  const { self, memoryRules, metrics, logger } = deps;
  const { map, compression, peers, router, checkpoints, restoredImages, lease, unavailableGroups, captures } = parts;
  const { k, m } = widestCodeOf(map);
  const codings = new Map<string, ReturnType<LocalGroupsDeps['codingOf']>>();
  checkpoints?.applySetting();
  const shape = { k, m, layout: deps.layout ?? STANDARD_LAYOUT, shardCounts: shardCountsOf(map, self.nodeId) };
  const memory = new NodeMemory(restoredImages.pool, memoryRules, shape, deps.buffers, restoredImages.shards);
  const unsentBytes = (to: NodeId): number => peers.links?.unsentBytes(to) ?? 0;
  const pace = new TransferPace({ bytesPerSecond: deps.recoveryRate, unsentBytes });
  const near = nearRules(deps.driftPercent ?? DEFAULT_ECC_TIMINGS.driftPercent, memoryRules);
  const scheduler = guardedScheduler(deps.scheduler, (task) => parts.guarded(task));
  const groups = new LocalGroups({
    ...deps,
    restoredImages,
    checkpoints,
    lease,
    unavailableGroups,
    roomRequests: parts.roomRequests,
    gate: captures.gate,
    isCapturing: () => captures.isInUse,
    scheduler,
    historyOf: (group) => parts.historyOf(group),
    onStaleDisk: (group) => parts.onStaleDisk(group),
    onReportDue: () => parts.report(),
    spec: {
      self,
      clusterId,
      versionOrigin: versionOriginOf(clusterId, parts.currentView?.foundingVersion),
      memory,
      compressor: compression.compressor,
      pace,
    },
    compress: (write) => compression.writes.of(write),
    newRecompression: () => compression.newRecompression(true),
    diskProblem: () => checkpoints?.refusal,
    isDiskStuck: () => checkpoints?.isStuck === true,
    codingOf: (code) => {
      const name = `${code.k} ${code.m}`;
      const known = codings.get(name);
      if (known !== undefined) return known;
      const { codec, pool, foldPool } = deps.openCoding(code.k, code.m);
      const foldQueue = foldPool && new FoldQueue({ pool: foldPool, memory, scheduler, metrics, logger });
      const coding = { codec, pool, foldQueue };
      codings.set(name, coding);
      return coding;
    },
    hasUnsavedGroups: () => (checkpoints?.unsavedGroups ?? 0) > 0,
    links: { send: (to, message) => peers.links?.send(to, message) },
    nearRules: near,
    minReplicas: deps.minReplicas ?? (() => 0),
    confirmsReads: deps.confirmsReads ?? false,
    restartGraceMs: (nodeId) => restartGraceMs(parts.map, nodeId),
    isImpaired: () => router.isImpaired || checkpoints?.failure !== undefined,
    shortage: () => router.shortage,
    routes: router,
    coordinatorState: router.coordinatorState,
    features: () => featuresOf(appliedVersion(parts.currentView)),
    release: (pending) => router.release(pending),
    onRolesChanged: () => router.onRolesChanged(),
  });
  const { retained } = deps.workingMemory;
  retained.observe('near_cache_holds', () => near.usage);
  retained.observe('rebuilt_segments', () => memory.cacheUsage);
  retained.observe('backlogs', () => memory.backlogs.usage);
  observeCompletions(retained, () => groups.completions);
  return { groups, memory };
}

export function openCheckpoints(deps: ShardStoreDeps, parts: StoreParts, disk: DiskDeps): Checkpoints {
  const { self, code, scheduler, logger } = deps;
  const cache = parts.restoredImages.shards;
  const storedBytesOf = (group: number): number => parts.groups?.replica(group)?.parity?.diskBytes ?? 0;
  return new Checkpoints({
    ...disk,
    cache,
    storedBytesOf,
    hasFreeMemory: () => parts.memory?.hasSpareMemory(cache.marginBytes) === true,
    onShardDamaged: () => parts.groups?.scrubber.repairMissing(),
    self,
    m: code.m,
    logger,
    scheduler: guardedScheduler(scheduler, (task) => parts.guarded(task)),
    pagerScheduler: guardedScheduler(scheduler, (task) => (parts.isHalted ? task() : parts.guarded(task))),
    enrollment: () => {
      const clusterId = parts.currentView?.clusterId;
      return clusterId === undefined ? undefined : { clusterId, mapIndex: parts.newestIndex };
    },
    historyOf: (group) => parts.historyOf(group),
    dictionaries: () => parts.dictionariesToSave,
    buffers: deps.buffers ?? withoutRecycling(),
    features: () => featuresOf(appliedVersion(parts.currentView)),
    isUpToDate: () => parts.restoredImages.isSettled && parts.lease.leftMs > 0,
    isDecided: (group) => !parts.restoredImages.isOpen(group),
    heldBytes: () => parts.memory?.heldBytes ?? 0,
    bytesOf: (group) => {
      const { bytes = 0, indexBytes = 0 } = parts.groups?.groups.get(group)?.load ?? {};
      return bytes + indexBytes - storedBytesOf(group);
    },
    replica: (group) => parts.groups?.replica(group),
    onProgress: (group) => parts.guarded(() => parts.groups?.onDiskProgress(group)),
    onReportDue: () => parts.guarded(() => parts.report()),
  });
}
