/** Assembles the data plane of raft mode from the router, the store and snapshots. */
import { randomInt } from 'node:crypto';
import { Compression } from '../actors/compression/compression.js';
import type { ControlEvent } from '../actors/control/events.js';
import { type DataPlane, type DataStats, type WritableMemory, writableMemory } from '../actors/data/data-plane.js';
import { DataSide } from '../actors/raft-mode/data-side.js';
import { Router } from '../actors/raft-mode/raft-router.js';
import { StateMachine } from '../actors/raft-mode/state-machine.js';
import { storeToCut } from '../actors/raft-mode/store-to-cut.js';
import { Captures } from '../actors/snapshots/capture.js';
import { DcacheError } from '../base/errors.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import { detach } from '../base/scheduling/detach.js';
import type { ClusterView } from '../core/cluster/view.js';
import { observeCompletions } from '../core/store/completions/completion-table.js';
import { STREAM_NUMBERS } from '../protocol/write-ids.js';
import type { Caller } from '../protocol/replies.js';
import type { KvRequest } from '../protocol/requests.js';
import { SegmentKvStore } from '../core/store/segment-kv-store.js';
import type { SegmentStore } from '../core/store/segments/segment-store.js';
import { KeyEventBuffer } from '../core/store/watch/key-event-buffer.js';
import { LinkForwarder } from '../net/grpc/session/link-forwarder.js';
import { SnapshotFolder, snapshotFolder } from '../platform/disk/snapshot-folder.js';
import { compressionOf } from './config/config.js';
import { pieceSizesOfNode } from './config/stage-everything.js';
import { DerivedMemoryRules } from './memory/memory-limit.js';
import type { NodePlane, NodePlaneDeps } from './node-plane.js';

export class RaftPlane implements NodePlane, DataPlane {
  readonly store = this;
  readonly map = undefined;
  readonly ecc = undefined;
  readonly logsWrites = true;
  readonly captures: Captures;
  private readonly router: Router;
  private readonly dataSide: DataSide;
  private readonly forwarder: LinkForwarder;
  readonly compression: Compression;
  private readonly kvStore: SegmentKvStore;
  private readonly lockDirectory: () => void;

  constructor(deps: NodePlaneDeps) {
    const { config, settings, logger, metrics, nodeIdentity, control, submit, security } = deps;
    const { scripts, watch, memory, workingMemory, zstandard, onFailure } = deps;
    this.lockDirectory = deps.lockDirectory;
    this.forwarder = new LinkForwarder({
      self: { clusterId: () => this.currentView?.clusterId ?? '', clientAddress: nodeIdentity.clientAddress },
      logger: logger.child('forwarder'),
      onInternalError: deps.containment.errors.onRequestError,
      metrics,
      dialer: security.dialer,
      memory: workingMemory,
    });
    const compression: Compression = new Compression({
      options: compressionOf(settings.compression, zstandard),
      scheduler: eventLoopScheduler,
      logger: logger.child('compression'),
      metrics,
      // A suspect leader must not train dictionaries.
      view: () => (this.router.isSuspect ? undefined : this.currentView),
      stores: () => [store.segmentStore],
      submit,
    });
    this.compression = compression;
    const keyEvents = new KeyEventBuffer(watch);
    const store: SegmentKvStore = new SegmentKvStore({
      compressor: compression.compressor,
      keyEvents,
      pool: memory.pool,
    });
    this.kvStore = store;
    observeCompletions(workingMemory.retained, () => [store.completions]);
    const stateMachine = new StateMachine(store);
    this.router = new Router({
      containment: deps.containment,
      metrics,
      workingMemory,
      pieceSizes: pieceSizesOfNode(),
      defersBatches: (nowMs) => this.captures.gate.defersBatches(nowMs),
      issuer: { firstStream: randomInt(STREAM_NUMBERS), wallMs: Date.now, metrics, isIsolated: deps.isIsolated },
      stateMachine,
      forwarder: this.forwarder,
      scheduler: eventLoopScheduler,
      wallMs: () => Date.now(),
      pausedSinceMs: () => settings.pausedSinceMs,
      memoryRules: settings.memoryRules,
      beforeLowering: (loggedBytes) => {
        const rules = config.memoryRules;
        if (!(rules instanceof DerivedMemoryRules) || settings.overrides.maxmemory !== undefined) return;
        if (rules.keep(this.storeStats.bytes, loggedBytes))
          logger.warn({ maxBytes: rules.maxBytes }, rules.raiseWarning);
      },
      logger: logger.child('router'),
      compression,
      scripts,
      keyEvents,
      submit,
    });
    this.dataSide = new DataSide({
      containment: deps.containment,
      wallMs: () => Date.now(),
      scheduler: eventLoopScheduler,
      router: this.router,
      compression,
      stateMachine,
      files: new SnapshotFolder(snapshotFolder(config.dataFolder)),
      logger: logger.child('data'),
      onSnapshotWritten: (written) => {
        detach(control()?.snapshotWritten(written), onFailure);
      },
      onFailure,
    });
    this.captures = new Captures({
      scheduler: eventLoopScheduler,
      compressor: compression.compressor,
      registry: () => this.currentView?.registry,
      partitions: () => storeToCut(store, this.router, this.dataSide),
    });
  }

  get loader(): DataSide {
    return this.dataSide;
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

  leave(): Promise<void> {
    if (this.currentView?.role === 'leader') this.router.prepareToForward();
    return Promise.resolve();
  }

  drain(): Promise<void> {
    return this.router.drain();
  }

  /** Starts the plane, which has no port of its own. */
  open(): Promise<void> {
    this.lockDirectory();
    this.compression.start();
    return Promise.resolve();
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  cannotForwardTo(clientAddress: string): boolean {
    return this.forwarder.cannotConnect(clientAddress);
  }

  stop(): void {
    this.captures.stop();
    this.compression.stop();
    this.router.stop();
    this.dataSide.stop();
    this.forwarder.close();
  }

  /** Always throws: every node holds complete values, and they carry no checksum. */
  scrub(): never {
    throw new DcacheError(
      'INVALID_ARGUMENT',
      'in raft mode there is no parity to scrub: each node has every value, and rebuilds its store from its ' +
        'log at startup',
    );
  }

  setOutOfService(reason: string | undefined): void {
    this.router.outOfService = reason;
  }

  setTimingAdvice(advice: string | undefined): void {
    this.router.timingAdvice = advice;
  }

  get notServing(): string | undefined {
    return this.router.notServing;
  }

  get shortage(): DcacheError | undefined {
    return this.router.shortage;
  }

  get notReady(): string | undefined {
    const view = this.currentView;
    if (view?.role === 'learner') return `${view.nodeId} is catching up with the cluster and does not vote yet`;
    return this.notServing;
  }

  get requestsInFlight(): number {
    return this.router.requestsInFlight;
  }

  watchWrites(): () => boolean {
    return this.router.watchWrites();
  }

  get appliedIndex(): number {
    return this.router.appliedIndex;
  }

  get storeStats(): DataStats {
    return this.router.storeStats;
  }

  get writable(): WritableMemory | undefined {
    const { limiter, allocator, partition } = this.kvStore.segmentStore;
    if (!limiter.isLimited) return undefined;
    const keptBytes = limiter.policy === 'noeviction' ? partition.table.liveBytes : allocator.keptBytes;
    return writableMemory(limiter.liveLimitBytes - keptBytes, limiter.liveLimitBytes);
  }

  get stores(): readonly SegmentStore[] {
    return [this.kvStore.segmentStore];
  }

  get currentView(): ClusterView | undefined {
    return this.router.currentView;
  }
}
