/** Assembles the shard store with its data links, codec and codec pool. */
import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { leaseReader } from '../actors/control/ecc/lease-memory.js';
import { DISK_RULES } from '../actors/ecc/disk/value-disk.js';
import type { Coding, DataLinks } from '../actors/ecc/ports.js';
import type { RpcServer } from '../actors/rpc-server.js';
import { ShardStore } from '../actors/shard-store.js';
import { assert } from '../base/assert.js';
import { appliedVersion, featuresOf } from '../base/features.js';
import { isIncarnation } from '../base/ids.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import { detach } from '../base/scheduling/detach.js';
import { overdueFlushMs } from '../core/cluster/leases/ecc-timings.js';
import type { GroupMember } from '../core/cluster/map/cluster-map.js';
import type { Persist } from '../core/cluster/membership/members.js';
import { erasureCode } from '../core/erasure/erasure-code.js';
import { ErasureCodec } from '../core/erasure/erasure-codec.js';
import { STREAM_NUMBERS } from '../protocol/write-ids.js';
import { LinkForwarder } from '../net/grpc/session/link-forwarder.js';
import type { LinkSelf } from '../net/link/handshake.js';
import { openDataLinks } from '../net/protocols/data/data-links.js';
import { ForwardingServer } from '../net/protocols/forwarding/forwarding-server.js';
import { ConnectionLimit } from '../net/security/connection-limits.js';
import { protectsNodes } from '../net/security/node-security.js';
import { SnapshotFolder, snapshotFolder } from '../platform/disk/snapshot-folder.js';
import { cpuTimeMs } from '../platform/system/cpu-time.js';
import { CodecPool } from '../platform/threads/codec-pool/codec-pool.js';
import { chooseKernel } from '../platform/threads/codec-pool/xor-kernels.js';
import { NODE_AUTH_CONTEXT } from '../service/access.js';
import { compressionOf } from './config/config.js';
import type { EccConfig } from './config/ecc-config.js';
import { pieceSizesOfNode } from './config/stage-everything.js';
import { awaitsJournal, persistOf } from './journal-default.js';
import { LimitMarker } from './memory/limit-marker.js';
import { DerivedMemoryRules } from './memory/memory-limit.js';
import { StoredLimit } from './memory/stored-limit.js';
import type { NodePlane, NodePlaneDeps } from './node-plane.js';
import { Persistence } from './persistence.js';

/** The limit on codec threads, which leaves cores for the main thread and the control thread. */
const MAX_CODEC_THREADS = 4;
/** The time allowed for replies to be sent. By then every request has completed or failed. */
const FORWARDING_GRACE_MS = 500;
/**
 * The number of heartbeat timeouts for which the cluster must serve before a node releases the files that it started
 * with.
 */
const SETTLING_TIMEOUTS = 5;

export class EccPlane implements NodePlane {
  private readonly deps: NodePlaneDeps;
  private readonly settings: EccConfig;
  private readonly self: GroupMember;
  readonly store: ShardStore;
  readonly persistence: Persistence;
  readonly loader: Persistence;
  private readonly linkSelf: LinkSelf;
  private readonly forwarder: LinkForwarder;
  private forwardingServer: ForwardingServer | undefined;
  private readonly marker: LimitMarker;
  private readonly storedLimit: StoredLimit;
  private links: DataLinks | undefined;
  /** One pool per code. An idle pool has no threads. */
  private readonly codecPools: CodecPool[] = [];

  constructor(deps: NodePlaneDeps, settings: EccConfig) {
    const { config, logger, metrics, nodeIdentity, lease, security, scripts, control, onFailure } = deps;
    const { nodeId, incarnation } = nodeIdentity;
    assert(isIncarnation(incarnation), 'a node knows its incarnation');
    this.deps = deps;
    this.settings = settings;
    this.self = { nodeId, incarnation };
    const { k, m } = settings;
    this.linkSelf = { ...this.self, k, m, clusterId: () => this.store.currentView?.clusterId ?? '' };
    const { dialer } = security;
    this.forwarder = new LinkForwarder({
      self: this.linkSelf,
      logger: logger.child('forwarder'),
      onInternalError: deps.containment.errors.onRequestError,
      metrics,
      dialer,
      memory: deps.workingMemory,
    });
    const persist = (): Persist => persistOf(this.store.currentView, settings.persist);
    const isAwaited = (): boolean => awaitsJournal(this.store.currentView, settings.persist);
    const marker = new LimitMarker(config.dataFolder, logger);
    this.marker = marker;
    this.storedLimit = new StoredLimit(config, logger);
    deps.settings.subscribe(() => {
      if (deps.settings.wasLimitSet) marker.set();
    });
    this.persistence = new Persistence({
      self: this.self,
      dataFolder: config.dataFolder,
      pool: deps.memory.pool,
      // A derived limit rises to what is read, and says nothing about how much disk space the node will need.
      get maxBytes() {
        return marker.isSet || config.memoryRules instanceof DerivedMemoryRules
          ? Infinity
          : config.memoryRules.maxBytes;
      },
      logger: logger.child('values'),
      persist,
      awaitsJournal: isAwaited,
      chosenLimitBytes: () =>
        deps.settings.overrides.maxmemory === undefined &&
        config.memoryRules instanceof DerivedMemoryRules &&
        config.memoryRules.pool.source !== 'cgroup'
          ? Infinity
          : deps.settings.memoryRules.maxBytes,
      diskLimitBytes: () => this.store.memory?.diskLimitBytes ?? Infinity,
      checkpoints: () => this.store.checkpoints,
      codecOf: (k, m) => new ErasureCodec(erasureCode(k, m), chooseKernel().kernel),
      heldBytes: () => this.store.storeStats.bytes,
      errors: deps.containment.errors,
      unsavedBytes: () => this.store.unsavedBytes,
      print: deps.print,
      isClusterServing: () => this.store.isClusterServing,
      settleMs: SETTLING_TIMEOUTS * settings.timings.heartbeatTimeoutMs,
    });
    this.loader = this.persistence;
    metrics.gauge('disk', { of: 'needed' }, () => this.persistence.report.neededBytes);
    metrics.gauge('disk', { of: 'free' }, () => this.persistence.report.freeBytes);
    metrics.gauge('disk', { of: 'journal' }, () => this.store.checkpoints?.journalBytes ?? 0);
    metrics.gauge('unsavedGroups', {}, () => this.persistence.report.unsavedGroups);
    this.store = new ShardStore({
      containment: deps.containment,
      workingMemory: deps.workingMemory,
      pieceSizes: pieceSizesOfNode(),
      disk: {
        disk: this.persistence.folder,
        rules: { ...DISK_RULES, overdueMs: overdueFlushMs(settings.timings) },
        persist,
        limitsData: () => !isAwaited() && featuresOf(appliedVersion(this.store.currentView)).writtenJournals,
      },
      restoredImages: this.persistence.restoredImages,
      buffers: deps.memory.buffers,
      issuer: { firstStream: randomInt(STREAM_NUMBERS), wallMs: Date.now, metrics, isIsolated: deps.isIsolated },
      self: this.self,
      scheduler: eventLoopScheduler,
      wallMs: Date.now,
      forwarder: this.forwarder,
      readLease: leaseReader(lease),
      cpuTimeMs,
      compression: compressionOf(deps.settings.compression, deps.zstandard),
      scripts,
      driftPercent: settings.timings.driftPercent,
      watch: deps.watch,
      files: new SnapshotFolder(snapshotFolder(config.dataFolder)),
      recoveryRate: settings.recoveryRate,
      memoryRules: deps.settings.memoryRules,
      minReplicas: () => deps.settings.minReplicas,
      pausedSinceMs: () => deps.settings.pausedSinceMs,
      tryRaiseLimit: (neededBytes, isResyncing) => this.tryRaiseLimit(neededBytes, isResyncing),
      keepLoaded: (neededBytes, isComplete) =>
        deps.settings.overrides.maxmemory === undefined && this.storedLimit.keep(neededBytes, isComplete),
      code: { k, m },
      scrubIntervalMs: settings.scrubIntervalMs,
      rebuildDelayMs: settings.rebuildDelayMs,
      confirmsReads: settings.confirmsReads,
      logger: deps.containment.errors.recording(logger.child('data')),
      metrics,
      openCoding: (k, m) => this.openCoding(k, m),
      submit: deps.submit,
      report: deps.report,
      onSnapshotWritten: (written) => detach(control()?.snapshotWritten(written), onFailure),
      onFailure,
    });
  }

  get logsWrites(): boolean {
    const { persist } = this.persistence.report;
    return persist === 'always' || persist === 'everysec';
  }

  async open(service: RpcServer): Promise<void> {
    const { config, metrics, security, lockDirectory } = this.deps;
    lockDirectory();
    const logger = this.deps.logger.child('data-port');
    const forwardingServer = new ForwardingServer(service, logger);
    this.forwardingServer = forwardingServer;
    const limit = new ConnectionLimit(config.connections.peers);
    this.links = await openDataLinks({
      listen: this.settings.dataListen,
      self: this.linkSelf,
      handler: this.store,
      onInternalError: service.errors.onRequestError,
      buffers: this.deps.memory.buffers,
      onForwarding: (connection, from) =>
        service.access.trustsNodes || protectsNodes(config.security)
          ? forwardingServer.accept(connection, { name: from.nodeId, authContext: NODE_AUTH_CONTEXT, forwards: true })
          : undefined,
      logger,
      metrics,
      security: { dialer: security.dialer, guardNodes: (protocol) => limit.guard(security.guardNodes(protocol)) },
    });
    this.store.start(this.links);
  }

  stop(): void {
    this.store.stop();
    this.forwarder.close();
  }

  /**
   * Writes the images. The data port stays bound meanwhile, so that no other process starts reading files that are not
   * yet written.
   */
  async save(): Promise<void> {
    const { persistence } = this;
    if (!persistence.savesAtShutdown) return this.store.checkpoints?.removeJournal();
    detach(this.deps.control()?.stopHeartbeats(), this.deps.onFailure);
    await Promise.all([this.forwardingServer?.close(FORWARDING_GRACE_MS), persistence.stop()]);
    await persistence.write(this.store.exportImages());
    if (this.store.hasFailed) throw new Error('the store has failed, so some values may not have been written');
  }

  async close(): Promise<void> {
    await this.forwardingServer?.close(FORWARDING_GRACE_MS);
    await Promise.all([
      this.links?.close(),
      ...this.codecPools.map((pool) => pool.close()),
      this.persistence.stop(),
      this.marker.saved,
      this.storedLimit.saved,
    ]);
    this.store.checkpoints?.pager.stop();
    await this.persistence.folder.close();
  }

  private tryRaiseLimit(neededBytes: number, isResyncing: boolean): boolean {
    const { config, logger } = this.deps;
    if (this.deps.settings.overrides.maxmemory !== undefined) return false;
    const rules = config.memoryRules;
    if (!(rules instanceof DerivedMemoryRules) || !rules.raise(neededBytes, isResyncing)) return false;
    logger.warn({ maxBytes: rules.maxBytes }, rules.raiseWarning);
    return true;
  }

  /** With no parity positions nothing is ever encoded, but the smallest code is used as a placeholder. */
  private openCoding(k: number, m: number): Coding {
    const { kernel, addonProblem } = chooseKernel();
    const { logger, metrics } = this.deps;
    if (addonProblem === null) logger.info({ kernel: kernel.name, k, m }, 'erasure code ready');
    else
      logger.warn(
        { problem: addonProblem },
        'the native erasure coding addon is unavailable; using the TypeScript implementation',
      );
    const codec = new ErasureCodec(erasureCode(k, Math.max(1, m)), kernel);
    const threads = Math.max(1, Math.min(MAX_CODEC_THREADS, availableParallelism() - 1));
    const pool = new CodecPool({ codec, threads, metrics });
    this.codecPools.push(pool);
    return { codec, pool, foldPool: pool };
  }
}
