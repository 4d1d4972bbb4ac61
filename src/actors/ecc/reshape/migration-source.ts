/**
 * Sends the slots of one partition to the target of a migration, while this node is its primary
 * (docs/internals/reshaping.md). One round of batches is in flight at a time. During a fence it passes these stages:
 *
 * 1. `closing`: the service refuses to prepare transactions, and finishes the prepared ones.
 * 2. `draining`: writes wait. The last changes and the commit records are sent, and become durable.
 * 3. `noting`: the totals of the moved keys are logged, and become durable.
 * 4. `fenced`: reads wait too.
 */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Logger } from '../../../base/log.js';
import type { Metrics } from '../../../base/metrics.js';
import { type JobHandle, MAX_REMOTE_MS } from '../../../base/scheduling/jobs.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { MigrationState } from '../../../core/cluster/leases/heartbeat.js';
import type { Migration, PartitionName } from '../../../core/cluster/map/cluster-map.js';
import { movedKeysNote } from '../../../core/replication/moved-keys.js';
import { isTransactionNote, MOVED_KEYS_NOTE, type Note, completionsChange } from '../../../core/replication/notes.js';
import { progressAt } from '../../../core/store/index/hash-index.js';
import { type KeyTotals, NO_KEYS, readTotals, sumOfTotals } from '../../../core/store/migration/key-totals.js';
import { type ExportOptions, RecordExport } from '../../../core/store/migration/record-export.js';
import type { RebuildProgress } from '../../recovery/background-rebuild.js';
import type { PartitionService } from '../partition/partition-service.js';
import { requestWith } from '../transactions/messages.js';
import { exchange, type PartitionRoutes } from '../transactions/transaction-deps.js';

/** A fence is short if at most this many rounds are due. The source stays ready up to the second number. */
const READY_ROUNDS = 1;
const UNREADY_ROUNDS = 4;
/** Writes wait for the copy only while its rounds are acknowledged within this time. */
const MAX_THROTTLING_ROUND_MS = 100;
/** The pause between rounds that only follow the changes, which lets those to one key coalesce. */
const FOLLOW_MS = 10;
const POLL_MS = 1;
const RETRY_MS = 100;
const MEMORY_RETRY_MS = 1_000;
/** The migration fails if a batch is refused for this long, for any reason but memory. */
const MAX_REFUSED_MS = 30_000;
/** Messages are routed by the partition that they name, but every request has a key. */
const ANY_KEY = Uint8Array.of(0);

export interface MigrationSourceDeps extends ExportOptions {
  /** The partition that receives each of `ranges`. */
  readonly targets: readonly PartitionName[];
  readonly service: PartitionService;
  readonly routes: PartitionRoutes;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The most bytes per second, which may be Infinity. */
  readonly bytesPerSecond: number;
  /** Makes all segments of an acting primary local, because the copy reads its records in tag order. */
  rebuildAll(): RebuildProgress;
  /** Called when `state` may have changed. */
  onProgress(): void;
  onInternalError(error: unknown): void;
}

/** The batches for one partition of the target. */
interface Stream {
  readonly target: PartitionName;
  serial: number;
  totals: KeyTotals;
  isDurable: boolean;
}

export class MigrationSource {
  private readonly deps: MigrationSourceDeps;
  private readonly streams: readonly Stream[];
  private readonly job: JobHandle;
  private records: RecordExport | undefined;
  private stage: 'copying' | 'closing' | 'draining' | 'noting' | 'fenced' = 'copying';
  private step = 0;
  private phase: Migration['phase'] = 'copying';
  /** The commit and completion records that this fence has yet to send, or undefined before the partition is drained. */
  private notes: (readonly [string, Note])[] | undefined;
  /** Set while a round is in flight. */
  private sentAtMs: number | undefined;
  private cancelTimer: (() => void) | undefined;
  private requestsBefore = 0;
  private isReady = false;
  private lacksMemory = false;
  private hasFailed = false;
  private isClosed = false;

  constructor(deps: MigrationSourceDeps) {
    this.deps = deps;
    this.streams = deps.targets.map((target) => ({ target, serial: 0, totals: NO_KEYS, isDurable: false }));
    this.job = deps.scheduler.background.add({
      name: 'reshape',
      step: () => {
        this.takeStep();
        return 'throttled';
      },
      progress: () => this.records && progressAt(this.records.nextTag),
    });
  }

  get state(): MigrationState {
    if (this.hasFailed || this.deps.service.hasEnded) return 'failed';
    if (this.stage === 'fenced') return this.deps.service.hasHolds ? 'copying' : 'fenced';
    if (this.lacksMemory) return 'memory';
    if (!this.isReady || this.stage !== 'copying') return 'copying';
    const { hasHadLarge = false, largeBytes = 0 } = this.records?.pending ?? {};
    // One large write just before the fence would outlast it.
    const mustSettle = this.phase === 'copying' ? hasHadLarge : largeBytes > 0;
    return mustSettle || this.deps.service.hasBatches ? 'batch' : 'ready';
  }

  onMigration({ phase, step }: Migration): void {
    if (step === this.step) return;
    this.step = step;
    this.phase = phase;
    if (this.records !== undefined) this.records.isSettling = phase !== 'copying';
    this.liftFence();
    if (phase === 'fenced') {
      this.stage = 'closing';
      this.deps.service.setMigrationStage('closing');
    }
    this.schedule(0);
  }

  /** Call it every few milliseconds. */
  tick(): void {
    const { records, sentAtMs } = this;
    if (records !== undefined && this.deps.scheduler.nowMs() - (sentAtMs ?? Infinity) > MAX_THROTTLING_ROUND_MS)
      records.mayThrottle = false;
  }

  /** Call it once the map that has ended the migration is applied to the groups. */
  close(): void {
    this.stop();
    this.deps.service.primary.observe(undefined);
    this.liftFence();
  }

  /** Leaves a fence in place, because the switch may still follow. */
  stop(): void {
    this.isClosed = true;
    this.job.end();
    this.cancelTimer?.();
  }

  private liftFence(): void {
    const { service } = this.deps;
    this.stage = 'copying';
    this.notes = undefined;
    service.primary.setFenced(false);
    service.setMigrationStage('open');
  }

  private schedule(delayMs: number): void {
    if (this.sentAtMs !== undefined || this.isClosed || this.hasFailed) return;
    this.cancelTimer?.();
    this.cancelTimer = this.deps.scheduler.after(delayMs, () => {
      // Clients wait for a fence and may wait for the catching up, so only the traversal is background work.
      if (this.stage === 'copying' && (this.records?.pendingBytes ?? Infinity) === Infinity) this.job.wake();
      else this.takeStep();
    });
  }

  private takeStep(): void {
    if (this.sentAtMs !== undefined) return;
    this.cancelTimer?.();
    try {
      this.advance();
    } catch (error) {
      // A source only reads its partition.
      this.deps.onInternalError(error);
      this.fail('an internal error');
    }
    this.deps.onProgress();
  }

  private advance(): void {
    const { service } = this.deps;
    const { primary } = service;
    if (service.hasEnded || this.stage === 'fenced') return;
    if (!primary.serving) return this.schedule(FOLLOW_MS);
    if (this.records === undefined) {
      const progress = this.deps.rebuildAll();
      this.lacksMemory = progress === 'lacks-memory';
      if (progress !== 'done') return this.schedule(FOLLOW_MS);
      primary.observe((this.records = new RecordExport(primary.store, this.deps)));
    }
    const { records } = this;
    if (this.stage === 'closing' && !service.hasIntents) {
      this.stage = 'draining';
      service.setMigrationStage('draining');
    }
    records.mayThrottle = this.stage === 'copying' && !this.lacksMemory;
    // One round usually takes the last changes and the commit records together, once those are committed.
    if (this.stage === 'draining' && !service.isDrained) return this.schedule(POLL_MS);
    // The getter invalidates the node's memory sums, to which a round may add line sums.
    void primary.store;
    records.writeRound();
    if (records.failure !== undefined) return this.fail(records.failure);
    const { pendingBytes } = records;
    const { hasCaughtUp, largeBytes } = records.pending;
    const readyBytes = this.deps.roundBytes * (this.isReady ? UNREADY_ROUNDS : READY_ROUNDS);
    this.isReady = hasCaughtUp && pendingBytes - largeBytes <= readyBytes;
    if (this.stage === 'noting' && records.batches.some(({ isEmpty }) => !isEmpty)) this.stage = 'draining';
    const isComplete = this.stage !== 'copying' && this.stage !== 'closing' && pendingBytes === 0 && service.isDrained;
    if (isComplete) this.writeNotes(records);
    const sends = this.streams.flatMap((stream, i) => {
      const batch = records.batches[i]?.take() ?? EMPTY_BYTES;
      if (batch.length > 0 || stream.serial === 0) return { stream, batch, serial: ++stream.serial };
      return isComplete && !stream.isDurable ? { stream, batch, serial: stream.serial } : [];
    });
    if (sends.length > 0) return void this.sendRound(sends);
    if (isComplete && this.notes?.length === 0) this.finishFence();
    this.schedule(pendingBytes > 0 || this.stage !== 'copying' ? POLL_MS : FOLLOW_MS);
  }

  /**
   * The target gets the commit records (I74 b) and the completion records (I85 c). It also adopts the time, so that no
   * hash field that has expired here reappears.
   */
  private writeNotes({ batches }: RecordExport): void {
    const { primary, timeMs } = this.deps.service;
    if (this.notes === undefined) {
      this.notes = [...primary.notes.all].filter(([name]) => isTransactionNote(name));
      this.notes.push(...primary.completions.encode().map(completionsChange).reverse());
      for (const batch of batches) batch.clock(primary.store.clockAt(timeMs) - primary.store.clockOffsetMs);
    }
    for (let left = this.deps.roundBytes; left > 0;) {
      const [name, note] = this.notes.pop() ?? [];
      if (name === undefined || note === undefined) return;
      for (const batch of batches) batch.note(name, note.bytes);
      left -= name.length + note.bytes.length;
    }
  }

  /** Takes the last steps of a fence. The target has everything, durably. */
  private finishFence(): void {
    const { service, ranges } = this.deps;
    const { primary } = service;
    if (this.stage === 'draining') {
      if (primary.isFull) return;
      const totals = this.streams.map((stream) => stream.totals).reduce(sumOfTotals);
      const note = movedKeysNote((ranges.at(-1)?.last ?? 0) + 1, totals);
      service.change(() => primary.setNote(MOVED_KEYS_NOTE, note));
      this.stage = 'noting';
    } else if (primary.durableIndex >= primary.lastIndex) {
      primary.setFenced(true);
      this.stage = 'fenced';
    }
  }

  /** Never rejects. */
  private async sendRound(sends: readonly { stream: Stream; batch: Uint8Array; serial: number }[]): Promise<void> {
    const { scheduler, service, metrics, bytesPerSecond, roundBytes } = this.deps;
    const sentAtMs = (this.sentAtMs = scheduler.nowMs());
    const bytes = sends.reduce((sum, { batch }) => sum + batch.length, 0);
    await Promise.all(sends.map(({ stream, batch, serial }) => this.send(stream, batch, serial)));
    this.sentAtMs = undefined;
    this.lacksMemory = false;
    metrics.counter('migratedBytes', {}).add(bytes);
    const tookMs = scheduler.nowMs() - sentAtMs;
    const hasClients = service.requests > this.requestsBefore;
    this.requestsBefore = service.requests;
    if (this.stage !== 'copying') return this.schedule(bytes > 0 ? 0 : POLL_MS);
    const pendingBytes = this.records?.pendingBytes ?? 0;
    // Imports from other sources count as client work on this node, so the queue cannot tell that a cluster is idle.
    if (pendingBytes === Infinity && hasClients) this.job.chargeElapsed(Math.min(tookMs, MAX_REMOTE_MS));
    const paceMs = pendingBytes === Infinity ? (1_000 * bytes) / bytesPerSecond - tookMs : 0;
    this.schedule(pendingBytes < roundBytes ? FOLLOW_MS : Math.max(0, paceMs));
  }

  /** Repeats the batch until it is answered. The target applies it only once. */
  private async send(stream: Stream, batch: Uint8Array, serial: number): Promise<void> {
    const { routes, scheduler, source } = this.deps;
    const message = { type: 'import', id: `${source}`, token: { epoch: 0, serial }, batch } as const;
    const request = requestWith({ ...message, target: stream.target }, ANY_KEY);
    stream.isDurable = false;
    let refusedSinceMs = scheduler.nowMs();
    while (!this.isClosed) {
      const response = await exchange(routes, request, LIMITS.defaultRequestTimeoutMs);
      if (this.isClosed) return;
      if (!(response instanceof DcacheError)) {
        if (response.verdict === 'no') return this.fail('a segment of the target is corrupt');
        stream.totals = readTotals(response.body);
        stream.isDurable = response.verdict === 'yes';
        return;
      }
      if (response.code === 'STORE_FULL') [this.lacksMemory, refusedSinceMs] = [true, scheduler.nowMs()];
      if (scheduler.nowMs() - refusedSinceMs >= MAX_REFUSED_MS) return this.fail(response.message);
      this.deps.onProgress();
      await new Promise<void>((resolve) => scheduler.after(this.lacksMemory ? MEMORY_RETRY_MS : RETRY_MS, resolve));
    }
  }

  /** No fence is reported from now on, so the partition may serve again at once. */
  private fail(reason: string): void {
    this.hasFailed = true;
    this.job.end();
    this.deps.logger.warn({ reason }, 'a slot migration starts again');
    this.deps.service.primary.observe(undefined);
    this.liftFence();
    this.deps.onProgress();
  }
}
