/**
 * The data side of one incarnation in ecc mode. It runs the real node's objects on simulated links, clocks and codec
 * pool.
 */
import type { DictionaryTrainer } from '../../../src/actors/compression/dictionary-trainer.js';
import { leasePublisher, leaseReader, newLeaseMemory } from '../../../src/actors/control/ecc/lease-memory.js';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import type { Checkpoints } from '../../../src/actors/ecc/disk/checkpoints.js';
import type { MigrationSource } from '../../../src/actors/ecc/reshape/migration-source.js';
import type { RebuildPool } from '../../../src/actors/recovery/segment-solver.js';
import type { PartitionService } from '../../../src/actors/ecc/partition/partition-service.js';
import { ShardStore } from '../../../src/actors/shard-store.js';
import { assert } from '../../../src/base/assert.js';
import { bytesEqual } from '../../../src/base/bytes.js';
import { asDcacheError } from '../../../src/base/errors.js';
import { isIncarnation } from '../../../src/base/ids.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import type { Prng } from '../../../src/base/prng.js';
import type { ClusterMap } from '../../../src/core/cluster/map/cluster-map.js';
import type { Persist } from '../../../src/core/cluster/membership/members.js';
import type { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { runRebuild, type RebuildJob } from '../../../src/core/recovery/rebuild-plan.js';
import { GroupReplica } from '../../../src/core/replication/group-replica.js';
import { usableBytesWith } from '../../../src/core/replication/memory/memory-reserve.js';
import { seedOfCluster, SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import type { Caller, KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import type { FastRequest } from '../../../src/core/store/scripts.js';
import { isScripted } from '../../../src/protocol/programs.js';
import { pinTo } from '../../../src/net/grpc/cluster-pin.js';
import type { Holdable } from '../../../src/service/near/near-holds.js';
import type { MemoryDisk } from '../../support/memory-disk.js';
import { PoisoningBufferPool } from '../../support/poisoning-buffer-pool.js';
import { issuerIn } from '../issuer.js';
import { unknownFeatureIn } from '../mixed-releases.js';
import { SIM_PIECES } from '../piece-sizes.js';
import { RequestSender } from '../requests.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import { simCompression } from '../sim-compression.js';
import type { PlaneDeps, PlaneSetup, SimPlane } from '../sim-mode.js';
import { SimSnapshotFiles } from '../snapshot-files.js';
import type { SimThread } from '../thread.js';
import type { World } from '../world.js';
import { codecOf } from './codecs.js';
import { SimDataLinks } from './data-links.js';
import type { DataNet } from './data-net.js';
import { EccProcess } from './ecc-process.js';
import { SimFoldWorker } from './fold-worker.js';
import { admissionMismatch } from './invariants/admission-checker.js';
import type { LogChecker } from './invariants/log-checker.js';
import { NoticeChecker } from './invariants/notice-checker.js';
import type { ReportedLimits } from './invariants/reported-limits.js';
import type { ShardChecker } from './invariants/shard-checker.js';
import { checkTrimming, diskRulesOf } from './power-cuts.js';
import { zoneOfHost } from './sim-zones.js';
import { SimTrainingPeers } from './training-peers.js';
import type { ValueDirs } from './value-dirs.js';

/** A simulated thread pool with delays. */
class SimRebuildPool implements RebuildPool {
  private readonly codec: ErasureCodec;
  private readonly thread: SimThread;
  private readonly prng: Prng;
  private readonly maxMs: number;
  private readonly onJob: () => void;

  constructor(codec: ErasureCodec, thread: SimThread, maxMs: number, prng: Prng, onJob: () => void) {
    this.codec = codec;
    this.thread = thread;
    this.maxMs = maxMs;
    this.prng = prng;
    this.onJob = onJob;
  }

  /** The memory is accessed either at once or at the end, so the caller must not touch it in between. */
  run(job: RebuildJob): Promise<number> {
    this.onJob();
    const isImmediate = this.prng.chance(1, 2);
    return new Promise((resolve, reject) => {
      let settle = (): void => undefined;
      const work = (): void => {
        try {
          const checksum = runRebuild(this.codec, job);
          settle = () => resolve(checksum);
        } catch (error) {
          settle = () => reject(asDcacheError(error));
        }
      };
      if (isImmediate) work();
      this.thread.after((this.maxMs * this.prng.between(1, 100)) / 100, () => {
        if (!isImmediate) work();
        settle();
      });
    });
  }
}

export interface EccPlaneDeps {
  readonly world: World;
  readonly ecc: EccParameters;
  readonly net: DataNet;
  readonly logs: LogChecker;
  readonly shards: ShardChecker;
  readonly folders: ValueDirs;
  readonly limits: ReportedLimits;
  readonly newestMap: () => ClusterMap;
  /** Returns the setting as seen by a node that learns of changes with this delay. */
  readonly persistAt: (lateMs: number, startedAtMs: number) => Persist;
  /** Called when a request causes a segment to be rebuilt. */
  readonly onRebuild: () => void;
}

export class EccSimPlane implements SimPlane {
  readonly proc: EccProcess;
  readonly foldWorker = new SimFoldWorker();
  readonly links: SimDataLinks;
  readonly setup: PlaneSetup;
  readonly disk: MemoryDisk;
  readonly checkpoints: Checkpoints;
  /** The groups for which this incarnation has read a shutdown image. */
  readonly shutdownImages: readonly number[];
  /** Handles the exit of the process, which writes its data if it was stopped gracefully. */
  readonly save: (isNeeded: boolean) => void;
  private readonly persistNow: () => Persist;
  private readonly side: ShardStore;
  private readonly world: World;
  /** Read-only for other classes. */
  isStopped = false;
  /** Whether its crash takes the page cache with it. By default that is random. */
  losesPower: boolean | undefined;

  constructor(shared: EccPlaneDeps, deps: PlaneDeps) {
    const { world, ecc, net, logs, shards, folders, newestMap, onRebuild } = shared;
    const { host, nodeIdentity, thread, prng, clock, disk, memoryRules } = deps;
    const { nodeId, incarnation } = nodeIdentity;
    assert(isIncarnation(incarnation), 'an incarnation is drawn from its range');
    const self = { nodeId, incarnation };
    const memory = newLeaseMemory();
    const { restoredImages, journal, disk: values } = folders.open(disk, self, thread);
    const lateMs = ecc.journals === undefined ? 0 : prng.between(0, 100);
    this.world = world;
    this.disk = values;
    const startedAtMs = world.time.nowMs;
    this.persistNow = () => shared.persistAt(lateMs, startedAtMs);
    this.shutdownImages = restoredImages.incarnations
      .filter(({ isJournaled }) => !isJournaled)
      .map(({ group }) => group);
    const parityFiles = values.shards;
    this.proc = new EccProcess({
      host,
      self,
      thread,
      restoredImages,
      parityFiles,
      newestMap,
      readLease: leaseReader(memory),
    });
    this.save = (isNeeded) => {
      if (this.isStopped) return folders.write(disk, values, this.checkpoints, this.side.exportImages(), isNeeded);
      // A dead process does nothing more.
      this.checkpoints.stop();
      this.checkpoints.pager.stop();
      folders.crash(disk, values, this.losesPower ?? prng.chance(1, 2));
    };
    const buffers = new PoisoningBufferPool();
    this.side = new ShardStore({
      containment: deps.containment,
      restoredImages,
      buffers,
      disk: { disk: values, rules: diskRulesOf(ecc), persist: this.persistNow },
      self,
      scheduler: thread,
      workingMemory: new WorkingMemory({ scheduler: thread }),
      wallMs: () => clock.nowMs(),
      issuer: issuerIn(world, () => clock.nowMs()),
      forwarder: new RequestSender(world, { host, thread }, prng.fork(), pinTo(deps.clusterId)),
      readLease: leaseReader(memory),
      cpuTimeMs: () => thread.nowMs() * ecc.positionLoads.cpus,
      compression: world.parameters.compresses ? simCompression(thread, prng.fork(), world) : undefined,
      scripts: deps.scripts,
      watch: deps.watch,
      files: new SimSnapshotFiles(disk.folder, thread, world.parameters.disk.maxFileStepMs, prng.fork()),
      recoveryRate: ecc.recoveryRate,
      memoryRules,
      minReplicas: deps.minReplicas,
      code: ecc.code,
      pieceSizes: { ...SIM_PIECES, largeValueBytes: ecc.largeValueBytes ?? SIM_PIECES.largeValueBytes },
      layout: ecc.layout,
      scrubIntervalMs: 0,
      rebuildDelayMs: 2_000,
      confirmsReads: ecc.clocksPause,
      metrics: NULL_METRICS,
      logger: deps.containment.errors.recording(world.logger.child(`${host} data`)),
      openCoding: (k, m) => ({
        codec: codecOf(k, m),
        pool: new SimRebuildPool(codecOf(k, m), thread, ecc.maxRebuildMs, prng.fork(), onRebuild),
        foldPool: ecc.defersFolds === true ? this.foldWorker.poolOf(codecOf(k, m), thread, prng.fork()) : undefined,
      }),
      newReplica: (group, { clusterId, ...spec }, port) => {
        const hash = new SipKeyHash(seedOfCluster(clusterId));
        const { layout, maxKeyBytes, segmentsPerStep } = ecc;
        const replica = new GroupReplica({ ...spec, port, hash, layout, maxKeyBytes, segmentsPerStep }, group);
        if (ecc.comparesSegments === true)
          Object.defineProperty(replica['roles']['retained'], 'mayReplay', { value: false });
        this.proc.replicas.set(group.id, replica);
        for (const image of spec.inherited?.partitions ?? []) {
          const state = replica.state(image.position);
          if (state !== undefined) logs.onInherited(state);
        }
        if (spec.foldQueue !== undefined) this.proc.foldQueues.add(spec.foldQueue);
        this.proc.memory = spec.memory;
        return replica;
      },
      submit: (requests, onHandled) => deps.submit(requests, onHandled),
      report: ({ loads, ...report }) => {
        shared.limits.record(host, report.limitBytes ?? Infinity, world.time.nowMs);
        shared.limits.recordParity(host, report.parityDisk !== undefined, world.time.nowMs);
        const { times } = ecc.positionLoads;
        const heavy = loads.map((load) => ({
          ...load,
          bytes: load.bytes * times,
          diskBytes: load.diskBytes && load.diskBytes * times,
        }));
        deps.sendToControl((control) => control.report({ ...report, loads: heavy }));
      },
      onSnapshotWritten: (written) => deps.sendToControl((control) => control.snapshotWritten(written)),
      onFailure: (error) => deps.onDefect(error),
    });
    const notices = new NoticeChecker((invariant, details) => world.invariants.fail(invariant, `${host}: ${details}`));
    this.links = new SimDataLinks({
      net,
      host,
      thread,
      cluster: world.name,
      address: nodeIdentity.dataAddress,
      self: { ...self, ...ecc.code, clusterId: deps.clusterId },
      handler: this.side,
      buffers,
      prng: prng.fork(),
      onSend: (to, message) => notices.onSend(to, message),
      onDelivery: (from, messages) => {
        const feature = unknownFeatureIn(messages, nodeIdentity.newestVersion);
        if (feature !== undefined)
          world.invariants.fail(
            'an older release gets only what it can read',
            `${from.nodeId} sends ${host} ${feature}`,
          );
        shards.onDelivery(from, messages);
      },
    });
    assert(this.side.checkpoints !== undefined, 'it has a disk');
    this.checkpoints = this.side.checkpoints;
    values.onRemovingJournal = (file) => checkTrimming(world, host, this.checkpoints, file);
    if (journal !== undefined) this.checkpoints.continueFrom(journal);
    if (restoredImages.shards.slots.hasFiles) this.checkpoints.pager.resume();
    const { trainer } = this.side.compression;
    if (trainer !== undefined)
      trainer.peers = new SimTrainingPeers(world, { host, thread }, () => this.side.currentView);
    this.side.start(this.links);
    this.checkpoints.open();
    this.setup = {
      plane: this,
      controlOptions: {
        ecc: {
          ...ecc.code,
          timings: ecc.timings,
          onLoss: ecc.loss === 'policy' ? 'reset' : 'wait',
          groupsPerNode: ecc.groupsPerNode,
          usableBytes: usableBytesWith(ecc.layout),
          sizesLastMs: 300,
          replaceAfterMs: ecc.replaceAfterMs,
          zone: zoneOfHost(host, ecc.zones),
          resumes: restoredImages.incarnations,
        },
      },
      controlDeps: { publishLease: leasePublisher(memory) },
    };
  }

  /** The services of the partitions whose primary it is. */
  get services(): readonly PartitionService[] {
    const groups = [...(this.side['groups']?.groups.values() ?? [])];
    return groups.flatMap(({ services }) => services.filter((service) => service !== undefined));
  }

  ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void {
    this.checkAdmission(request);
    this.side.ask(request, timeoutMs, forwarded, caller);
  }

  tryFastRead(request: FastRequest): KvReply | undefined {
    this.checkAdmission(request);
    return this.side.tryFastRead(request);
  }

  private checkAdmission(request: KvRequest): void {
    if (!('key' in request) || this.isStopped) return;
    const service = this.side['serviceOf'](request.key);
    const isLoneCommand =
      isScripted(request) &&
      request.requests.length === 1 &&
      request.unchanged.length === 0 &&
      request.requests.every(({ key }) => bytesEqual(key, request.key));
    const mismatch = service && admissionMismatch(service, request.key, isLoneCommand ? request : undefined);
    if (mismatch !== undefined)
      this.world.invariants.fail(
        'the fast path admits only what the slow path would',
        `${this.proc.host}: ${mismatch}`,
      );
  }

  whenSettled(key: Uint8Array, then: () => void): boolean {
    return this.side.whenSettled(key, then);
  }

  holdable(key: Uint8Array): Holdable | undefined {
    return this.side.holdable(key);
  }

  get stores(): ShardStore['stores'] {
    return this.side.stores;
  }

  get storeStats(): ShardStore['storeStats'] {
    return this.side.storeStats;
  }

  get figures(): Pick<ShardStore, 'ecc' | 'writable' | 'appliedIndex'> {
    return this.side;
  }

  get trainer(): DictionaryTrainer | undefined {
    return this.side.compression.trainer;
  }

  get persist(): Persist {
    return this.persistNow();
  }

  get map(): SimPlane['map'] {
    return this.side.map;
  }

  onEvents(events: readonly ControlEvent[]): void {
    this.side.onEvents(events);
    const last = events.findLast((event) => event.type === 'map');
    if (last !== undefined) this.proc.onMapApplied(last.index, last.map);
  }

  /** Checks everything that the node holds, as `dcache cluster scrub` does. */
  scrub(): void {
    this.proc.thread.after(0, () => void this.side.scrub());
  }

  /** Resolves with undefined if the process ends first. */
  get captures(): SimPlane['captures'] {
    return this.side.captures;
  }

  get clusterId(): string {
    return this.side.currentView?.clusterId ?? '';
  }

  leave(): Promise<void> {
    return this.side.leave();
  }

  drain(): Promise<void> {
    return this.side.drain();
  }

  stop(): void {
    this.isStopped = true;
    this.side.stop();
    void this.links.close();
  }

  /** The backoff before it tries again to hold a share that exceeded its memory limit, or 0 if it is not waiting. */
  get resyncPauseMs(): number {
    return this.side.ecc.resyncPauseMs;
  }

  /** How far each partition that this node sends to a target is with its fence. */
  get migrationStages(): readonly MigrationSource['stage'][] {
    return this.side['groups']?.migrations['sources'].flatMap((source) => source?.['stage'] ?? []) ?? [];
  }

  /** Why the node does not serve; undefined when it does. */
  get notServing(): string | undefined {
    return this.side.notServing;
  }
}
