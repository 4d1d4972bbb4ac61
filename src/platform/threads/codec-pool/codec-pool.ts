/**
 * Runs segment rebuilds where they delay the main thread least. Urgent rebuilds run immediately on the caller's thread,
 * unless they take long. Background rebuilds (for learners, for holders that stay down, and for scrubs) go to worker
 * threads, batched into one Piscina task. Threads start with the first batch that is worth the overhead, and exit after
 * being idle for a while. The same threads run the batches of folds and unfolds (core/replication/fold-queue.ts).
 */
import { setImmediate as nextIteration, setTimeout as delay } from 'node:timers/promises';
import type { Piscina } from 'piscina';
import type { RebuildPriority } from '../../../actors/recovery/rebuild-scheduler.js';
import type { RebuildPool } from '../../../actors/recovery/segment-solver.js';
import { assert } from '../../../base/assert.js';
import { DcacheError } from '../../../base/errors.js';
import type { Metrics } from '../../../base/metrics.js';
import { workerFlags } from '../../../base/worker-flags.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { ErasureCodec } from '../../../core/erasure/erasure-codec.js';
import { runRebuild, type RebuildJob } from '../../../core/recovery/rebuild-plan.js';
import { FOLD_TYPES, type FoldJob } from '../../../core/replication/fold-job.js';
import { FOLD_RULES, type FoldOutcome, type FoldPool } from '../../../core/replication/fold-queue.js';
import type { FoldedShard, Outcome, WorkerSetup } from './worker.js';

export interface CodecPoolOptions {
  readonly codec: ErasureCodec;
  /** The maximum number of worker threads. */
  readonly threads: number;
  readonly metrics: Metrics;
  /** The time after which an idle thread exits, in ms. */
  readonly idleTimeoutMs?: number;
  /** The time after which the threads are replaced if a batch has not finished, in ms. */
  readonly batchTimeoutMs?: number;
  /** Overrides the worker's file, for tests. */
  readonly workerFile?: URL;
}

interface Task {
  readonly job: RebuildJob;
  readonly submittedMs: number;
  readonly resolve: (checksum: number) => void;
  readonly reject: (error: unknown) => void;
}

const IDLE_TIMEOUT_MS = 10_000;
const BATCH_TIMEOUT_MS = 60_000;
const CLOSE_TIMEOUT_MS = 10_000;
/** The approximate main-thread cost of dispatching a batch and handling its completion. */
const MIN_BATCH_MICROSECONDS = 100;
/** Up to this duration an urgent job finishes sooner on this thread, whose event loop can tolerate that delay. */
const MAX_INLINE_MICROSECONDS = 400;
/** The maximum number of jobs per batch. Another thread helps only if there are more. */
const MAX_BATCH_JOBS = 16;
/** The throughput of the checksum. */
const HASHED_BYTES_PER_MICROSECOND = 1_500;
/**
 * Codec threads run at a slightly lower priority than the threads that serve clients and heartbeats, and still get a
 * third of a thread's share when all cores are busy. This applies only on Linux, where niceness is per thread. Without
 * the optional @napi-rs/nice it stays at 0.
 */
const NICE_INCREMENT = 5;
/** A codec thread allocates little besides views of shared memory. */
const YOUNG_GENERATION_MIB = 2;

/** The jobs and outcomes of the functions that worker.ts exports. */
interface WorkerTasks {
  readonly default: { readonly job: RebuildJob; readonly outcome: Outcome };
  readonly foldBatch: { readonly job: FoldJob; readonly outcome: FoldedShard };
}

type CodecPiscina = Piscina<unknown, unknown>;

export class CodecPool implements RebuildPool, FoldPool {
  readonly foldRules = FOLD_RULES;
  private readonly options: CodecPoolOptions;
  private piscina: Promise<CodecPiscina> | undefined;
  /** Resolves when the threads that were last destroyed have exited, and so no longer write to the buffers of their jobs. */
  private destroyed: Promise<void> | undefined;
  private waiting: Task[] = [];
  private batchesInFlight = 0;
  private isClosed = false;

  constructor(options: CodecPoolOptions) {
    assert(options.threads >= 1, 'the codec pool has a thread');
    this.options = options;
    // The histograms are exported from the start, so that a dashboard can tell "no rebuilds" from "no data".
    options.metrics.histogram('codecWait', { type: 'rebuild' });
    for (const type of ['rebuild', ...FOLD_TYPES])
      for (const place of ['inline', 'pool']) options.metrics.histogram('codecRun', { type, place });
  }

  /**
   * @param job Its buffers are in shared memory and are borrowed until the promise settles.
   * @throws The errors of runRebuild; CODEC_WORKER_LOST if the thread died, which leaves the target's content
   *   undefined; SHUTTING_DOWN.
   */
  run(job: RebuildJob, priority: RebuildPriority): Promise<number> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw closedError();
      assert(job.target.buffer instanceof SharedArrayBuffer, 'the worker writes to the buffer that this thread reads');
      const task = { job, submittedMs: performance.now(), resolve, reject };
      if (priority === 'urgent' && this.estimate([task]) <= MAX_INLINE_MICROSECONDS) this.runInline(task);
      // Other tasks of this iteration join the batch.
      else if (this.waiting.push(task) === 1) setImmediate(() => this.sendBatches());
    });
  }

  fold(jobs: readonly FoldJob[], onDone: (outcome: FoldOutcome) => void): void {
    detach(
      this.runTask('foldBatch', jobs).then((shards) => {
        for (const [i, { runMs }] of shards.entries()) {
          const { changes } = jobs[i]!;
          for (const { type } of changes) this.observe('pool', runMs / changes.length, type);
        }
        onDone(shards.map(({ results }) => results));
      }, onDone),
      rethrow,
    );
  }

  /** Returns the number of live worker threads. */
  async threadCount(): Promise<number> {
    return (await this.piscina)?.threads.length ?? 0;
  }

  /** Rejects the unfinished jobs and terminates the threads. */
  async close(): Promise<void> {
    this.isClosed = true;
    for (const { reject } of this.waiting.splice(0)) reject(closedError());
    await Promise.race([(await this.piscina)?.destroy(), delay(CLOSE_TIMEOUT_MS, undefined, { ref: false })]);
  }

  private sendBatches(): void {
    const { waiting, options } = this;
    while (waiting.length > 0 && this.batchesInFlight < options.threads) {
      if (this.batchesInFlight > 0 && waiting.length < MAX_BATCH_JOBS) return;
      const batch = waiting.splice(0, MAX_BATCH_JOBS);
      if (this.estimate(batch) >= MIN_BATCH_MICROSECONDS) detach(this.runInWorker(batch), rethrow);
      else for (const task of batch) this.runInline(task);
    }
  }

  private runInline({ job, resolve, reject }: Task): void {
    const startMs = performance.now();
    try {
      resolve(runRebuild(this.options.codec, job));
    } catch (error) {
      reject(error);
    } finally {
      this.observe('inline', performance.now() - startMs);
    }
  }

  private async runInWorker(batch: readonly Task[]): Promise<void> {
    this.batchesInFlight++;
    try {
      const outcomes = await this.runTask(
        'default',
        batch.map(({ job }) => job),
      );
      const runMs = outcomes.reduce((sum, outcome) => sum + outcome.runMs, 0);
      const endMs = performance.now();
      for (const [i, { submittedMs, resolve, reject }] of batch.entries()) {
        const outcome = outcomes[i];
        assert(outcome !== undefined, 'every job of a batch has an outcome');
        this.observe('pool', outcome.runMs);
        this.options.metrics.histogram('codecWait', { type: 'rebuild' }).observe((endMs - submittedMs - runMs) / 1000);
        if ('checksum' in outcome) resolve(outcome.checksum);
        else reject(new DcacheError(outcome.code, outcome.message));
        // Installing a segment is the slowest part, so each gets an iteration of its own.
        await nextIteration();
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      this.batchesInFlight--;
      this.sendBatches();
    }
  }

  /** @throws CODEC_WORKER_LOST, once the thread no longer writes to the jobs' buffers; SHUTTING_DOWN. */
  private async runTask<Name extends keyof WorkerTasks>(
    name: Name,
    jobs: readonly WorkerTasks[Name]['job'][],
  ): Promise<readonly WorkerTasks[Name]['outcome'][]> {
    if (this.isClosed) throw closedError();
    try {
      this.piscina ??= this.start();
      const piscina = await this.piscina;
      const timer = setTimeout(() => this.destroy(piscina), this.options.batchTimeoutMs ?? BATCH_TIMEOUT_MS);
      const outcomes = await piscina.run(jobs, { name }).finally(() => clearTimeout(timer));
      return outcomes as WorkerTasks[Name]['outcome'][]; // Piscina has one result type for all functions.
    } catch (cause) {
      await this.destroyed;
      if (this.isClosed) throw closedError();
      throw new DcacheError('CODEC_WORKER_LOST', 'a codec thread crashed or hung while running a batch', { cause });
    }
  }

  private estimate(tasks: readonly Task[]): number {
    const { bytesPerMicrosecond } = this.options.codec.kernel;
    return tasks.reduce((sum, { job: { data, parities, target, length } }) => {
      const inputs = data.filter((bytes) => bytes !== null).length + parities.length;
      return sum + (inputs * target.length) / bytesPerMicrosecond + length / HASHED_BYTES_PER_MICROSECOND;
    }, 0);
  }

  private observe(place: 'inline' | 'pool', runMs: number, type = 'rebuild'): void {
    this.options.metrics.histogram('codecRun', { type, place }).observe(runMs / 1000);
  }

  private async start(): Promise<CodecPiscina> {
    const { Piscina } = await import('piscina');
    const { codec, threads, idleTimeoutMs = IDLE_TIMEOUT_MS, workerFile } = this.options;
    const setup: WorkerSetup = { k: codec.code.k, m: codec.code.m, kernel: codec.kernel.name };
    const piscina: CodecPiscina = new Piscina({
      ...workerFlags(process.execArgv),
      filename: (workerFile ?? new URL('./worker.js', import.meta.url)).href,
      workerData: setup,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
      minThreads: 0,
      maxThreads: threads,
      idleTimeout: idleTimeoutMs,
      // With atomics, a thread blocks between batches and never releases the buffers that it has seen.
      atomics: 'disabled',
      niceIncrement: process.platform === 'linux' ? NICE_INCREMENT : 0,
      recordTiming: false,
      workerHistogram: false,
    });
    // Piscina never settles the batch of a thread that dies during startup, and emits a different event for each kind
    // of death.
    const onWorkerExit = (): void => queueMicrotask(() => this.destroyIfStuck(piscina));
    piscina.on('error', onWorkerExit);
    piscina.on('workerDestroy', onWorkerExit);
    return piscina;
  }

  private destroyIfStuck(piscina: CodecPiscina): void {
    if (piscina.threads.length === 0 && piscina.queueSize > 0) this.destroy(piscina);
  }

  /** Terminates the threads, which fails their batches. The next batch starts new ones. */
  private destroy(piscina: CodecPiscina): void {
    this.piscina = undefined;
    this.destroyed = piscina.destroy();
  }
}

function closedError(): DcacheError {
  return new DcacheError('SHUTTING_DOWN', 'the codec pool is closed');
}
