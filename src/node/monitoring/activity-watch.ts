/** Samples the node's activity every few seconds and keeps a day of samples. */
import type { DataPlane } from '../../actors/data/data-plane.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Counter } from '../../base/metrics.js';
import type { Paced } from '../../base/paced.js';
import { backgroundWork, clientWork, eventLoopScheduler } from '../../base/scheduling/scheduler.js';
import { tallyExpiring } from '../../core/store/segments/expiring-keys.js';
import { LargestValues } from '../../core/store/segments/largest-values.js';
import type { MetricsRecorder } from '../../platform/metrics/recorder.js';
import { ownResidentBytes } from '../../platform/system/resident-memory.js';
import type { Activity } from '../../service/reports/activity/activity.js';
import { ClusterEvents } from '../../service/reports/activity/cluster-events.js';
import { type Connected, countClients } from '../../service/reports/activity/connected-clients.js';
import { EvictedKeys } from '../../service/reports/activity/evicted-keys.js';
import { type ActivitySample, downsample, type NodeActivity } from '../../service/reports/activity/node-activity.js';
import { HOT_KEY_SPANS, SPAN_MS } from '../../service/reports/status/overview.js';
import { BackgroundPass } from './background-pass.js';
import { SaturationWatch } from './saturation-watch.js';

const MAX_HOT_KEYS = 32;

export class ActivityWatch {
  private readonly nodeId: string;
  private readonly activity: Activity;
  private readonly metrics: MetricsRecorder;
  private readonly plane: Pick<DataPlane, 'stores' | 'storeStats' | 'currentView'>;
  private readonly connected: () => readonly Connected[];
  /** The log of cluster events, which callers must notify. */
  readonly events = new ClusterEvents();
  readonly saturation: SaturationWatch;
  private readonly largest = new LargestValues();
  private readonly evicted = new EvictedKeys();
  private readonly largestPass: BackgroundPass;
  private readonly tallyPass: BackgroundPass;
  /** The time of the background jobs as of the last sample. */
  private jobMs = new Map(backgroundWork.jobMs);
  private readonly expirations: Counter;
  private readonly raftEvictions: Counter;
  private samples: readonly ActivitySample[] = [];
  private taken = 0;
  private takenAtMs = performance.now();
  private evictions = 0;
  /** The longest event-loop lag since the last sample. */
  private lagMs = 0;
  private timer: NodeJS.Timeout | undefined;

  /** @param connected Returns this node's clients, one entry per connection. */
  constructor(
    nodeId: string,
    activity: Activity,
    metrics: MetricsRecorder,
    plane: Pick<DataPlane, 'stores' | 'storeStats' | 'currentView'>,
    connected: () => readonly Connected[],
    logger: Logger,
  ) {
    const onFailed = (error: unknown): void =>
      logger.warn(errorFields(error), 'a statistics pass over the keys failed');
    this.largestPass = new BackgroundPass(() => this.largest.pass(() => plane.stores), onFailed);
    this.tallyPass = new BackgroundPass(() => this.tally(), onFailed);
    metrics.gauge('connectedClients', {}, () => connected().length);
    this.expirations = metrics.counter('expirations', {});
    this.raftEvictions = metrics.counter('evictions', {});
    this.saturation = new SaturationWatch(clientWork, metrics, eventLoopScheduler);
    this.connected = connected;
    this.nodeId = nodeId;
    this.activity = activity;
    this.metrics = metrics;
    this.plane = plane;
  }

  start(): void {
    this.saturation.start();
    this.takeLater();
  }

  stop(): void {
    this.saturation.stop();
    clearTimeout(this.timer);
    this.largestPass.stop();
    this.tallyPass.stop();
  }

  onLag(lagMs: number): void {
    // Further digits would only enlarge the JSON of a day of samples.
    this.lagMs = Math.max(this.lagMs, Math.round(10 * lagMs) / 10);
  }

  /** Counts a key that this node's store has removed by itself. */
  onRemoved(reason: 'expire' | 'evict', record: { key(): Uint8Array }, isRaftMode: boolean): void {
    this.activity.statistics[reason === 'expire' ? 'expiredKeys' : 'evictedKeys']++;
    // Metrics are summed over the nodes, and in raft mode all of them remove the key.
    if (isRaftMode && this.plane.currentView?.role !== 'leader') return;
    if (reason === 'expire') return this.expirations.add();
    this.evicted.add(record);
    // In ecc mode each group counts its evictions.
    if (isRaftMode) this.raftEvictions.add();
  }

  /** @param withinMs Returns only samples from the last this many ms, or all if 0. */
  report(withinMs: number): NodeActivity {
    const nowMs = Date.now();
    const sinceMs = withinMs === 0 ? 0 : nowMs - withinMs;
    const { nodeId, activity, samples } = this;
    this.largestPass.maybeStart();
    return {
      nodeId,
      nowMs,
      samples: samples.filter(({ endMs }) => endMs > sinceMs),
      slow: activity.slowRequests.all,
      busiest: activity.busyKeys.busiest,
      spanning: activity.spanningKeys.busiest,
      largest: this.largest.largest(this.plane.stores),
      clients: countClients(this.connected()),
      events: this.events.all,
      evicted: this.evicted.report(),
    };
  }

  /** All nodes sample at the same wall-clock times, so that their samples can be summed. */
  private takeLater(): void {
    const takeNext = (): void => {
      this.take();
      this.takeLater();
    };
    this.timer = setTimeout(takeNext, SPAN_MS - (Date.now() % SPAN_MS)).unref();
  }

  private take(): void {
    const nowMs = performance.now();
    const lengthMs = Math.round(nowMs - this.takenAtMs);
    this.takenAtMs = nowMs;
    const lateMs = this.lagMs;
    this.lagMs = 0;
    const endMs = Date.now();
    const { keys, bytes, isTakingOver } = this.plane.storeStats;
    const sample = {
      endMs,
      lengthMs,
      lateMs,
      keys,
      bytes,
      residentBytes: ownResidentBytes(),
      nodesUp: this.plane.currentView?.up,
      isFailingOver: isTakingOver === true || this.events.hasInSyncMember(this.plane.currentView?.missing ?? []),
      evictions: this.newEvictions(),
      ...this.activity.takeTotals(),
    };
    this.activity.totals.peakBytes = Math.max(this.activity.totals.peakBytes, bytes);
    this.tallyPass.maybeStart();
    for (const [type, ms] of backgroundWork.jobMs)
      this.metrics.counter('backgroundTime', { type }).add((ms - (this.jobMs.get(type) ?? 0)) / 1000);
    this.jobMs = new Map(backgroundWork.jobMs);
    this.samples = downsample([...this.samples, sample], endMs);
    if (++this.taken % HOT_KEY_SPANS === 0)
      for (const keys of [this.activity.busyKeys, this.activity.spanningKeys]) keys.rotate(MAX_HOT_KEYS);
  }

  /** Keeps the counts of expiring keys current, so that INFO finds little left to do. */
  private *tally(): Paced<void> {
    for (const store of this.plane.stores) {
      const pass = tallyExpiring(store);
      do yield;
      while (this.plane.stores.includes(store) && pass.next().done !== true);
    }
  }

  private newEvictions(): number {
    const total = this.metrics.countersOf('evictions').reduce((sum, { value }) => sum + value.total, 0);
    const before = this.evictions;
    this.evictions = total;
    return total - before;
  }
}
