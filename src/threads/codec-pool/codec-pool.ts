/**
 * Computes segments that are rebuilt where that holds up the main thread least. What somebody waits for is done at once, in the caller's
 * thread, unless it takes long. What is only of use later (for learners, for holders that stay away, scrubs) goes to worker threads, all that
 * has come together as one task of Piscina. Threads start with the first batch that pays, and end when they have had none for a while.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Piscina } from 'piscina';
import type { RebuildPriority } from '../../actors/recovery/rebuild-scheduler.js';
import type { RebuildPool } from '../../actors/recovery/segment-solver.js';
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import type { Metrics } from '../../base/metrics.js';
import type { ErasureCodec } from '../../erasure/erasure-codec.js';
import { runRebuild, type RebuildJob } from '../../recovery/rebuild-plan.js';
import type { Outcome, WorkerSetup } from './worker.js';

export interface CodecPoolOptions {
  readonly codec: ErasureCodec;
  /** Worker threads at most. */
  readonly threads: number;
  readonly metrics: Metrics;
  /** A thread without work ends after this, in ms. */
  readonly idleTimeoutMs?: number;
  /** The worker's file; another one than the default is for tests. */
  readonly workerFile?: URL;
}

interface Task {
  readonly job: RebuildJob;
  readonly submittedMs: number;
  readonly resolve: (checksum: number) => void;
  readonly reject: (error: unknown) => void;
}

const IDLE_TIMEOUT_MS = 10_000;
/** To hand a batch over and to be told of its end costs the main thread about as much. */
const LEAST_BATCH_MICROSECONDS = 100;
/** Up to here somebody who waits gets the result sooner from this thread, whose next turn can wait for so long. */
const MAX_INLINE_MICROSECONDS = 400;
/** Another thread is only of use when there is more than this for one. */
const MAX_BATCH_JOBS = 16;
/** Of the checksum. */
const HASHED_BYTES_PER_MICROSECOND = 1_500;
/**
 * Codec threads give way a little to the threads that answer clients and heartbeats, and still get a third of a thread's share where all cores
 * are taken. Linux only, where niceness is a thread's own; without the optional @napi-rs/nice it stays at 0.
 */
const NICE_INCREMENT = 5;

type RebuildPiscina = Piscina<readonly RebuildJob[], readonly Outcome[]>;

export class CodecPool implements RebuildPool {
  private readonly options: CodecPoolOptions;
  private piscina: Promise<RebuildPiscina> | undefined;
  private waiting: Task[] = [];
  private batchesInFlight = 0;
  private isClosed = false;

  constructor(options: CodecPoolOptions) {
    assert(options.threads >= 1, 'the codec pool has a thread');
    this.options = options;
    // The histograms are exported from the start, so that a dashboard can tell "no rebuilds" from "no data".
    options.metrics.histogram('codecWait', { type: 'rebuild' });
    for (const place of ['inline', 'pool']) options.metrics.histogram('codecRun', { type: 'rebuild', place });
  }

  /**
   * @param job lies in shared memory, borrowed until the promise settles.
   * @throws as runRebuild; CODEC_WORKER_LOST when the thread died, and the target is undefined; SHUTTING_DOWN.
   */
  run(job: RebuildJob, priority: RebuildPriority): Promise<number> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw closedError();
      assert(job.target.buffer instanceof SharedArrayBuffer, 'another thread writes to where this one reads');
      const task = { job, submittedMs: performance.now(), resolve, reject };
      if (priority === 'urgent' && this.estimate([task]) <= MAX_INLINE_MICROSECONDS) this.runHere(task);
      // Others of this turn go with it.
      else if (this.waiting.push(task) === 1) setImmediate(() => this.sendBatches());
    });
  }

  /** Live worker threads. */
  async threadCount(): Promise<number> {
    return (await this.piscina)?.threads.length ?? 0;
  }

  /** Refuses what has not been done, and ends the threads. */
  async close(): Promise<void> {
    this.isClosed = true;
    for (const { reject } of this.waiting.splice(0)) reject(closedError());
    await (await this.piscina)?.destroy();
  }

  private sendBatches(): void {
    const { waiting, options } = this;
    while (waiting.length > 0 && this.batchesInFlight < options.threads) {
      if (this.batchesInFlight > 0 && waiting.length < MAX_BATCH_JOBS) return;
      const batch = waiting.splice(0, MAX_BATCH_JOBS);
      if (this.estimate(batch) >= LEAST_BATCH_MICROSECONDS) void this.runThere(batch);
      else for (const task of batch) this.runHere(task);
    }
  }

  private runHere({ job, resolve, reject }: Task): void {
    const startMs = performance.now();
    try {
      resolve(runRebuild(this.options.codec, job));
    } catch (error) {
      reject(error);
    } finally {
      this.observe('inline', performance.now() - startMs);
    }
  }

  private async runThere(batch: readonly Task[]): Promise<void> {
    this.batchesInFlight++;
    try {
      this.piscina ??= this.start();
      const outcomes = await (await this.piscina).run(batch.map(({ job }) => job));
      const runMs = outcomes.reduce((sum, outcome) => sum + outcome.runMs, 0);
      const endMs = performance.now();
      for (const [i, { submittedMs, resolve, reject }] of batch.entries()) {
        const outcome = outcomes[i];
        assert(outcome !== undefined, 'every job of a batch has an outcome');
        this.observe('pool', outcome.runMs);
        this.options.metrics.histogram('codecWait', { type: 'rebuild' }).observe((endMs - submittedMs - runMs) / 1000);
        if ('checksum' in outcome) resolve(outcome.checksum);
        else reject(new DcacheError(outcome.code, outcome.message));
        // To put a segment where it belongs takes longer than anything here: each has a turn of its own.
        await nextIteration();
      }
    } catch (cause) {
      const lost = new DcacheError('CODEC_WORKER_LOST', 'a codec thread crashed while running a batch', { cause });
      for (const { reject } of batch) reject(this.isClosed ? closedError() : lost);
    } finally {
      this.batchesInFlight--;
      this.sendBatches();
    }
  }

  private estimate(tasks: readonly Task[]): number {
    const { bytesPerMicrosecond } = this.options.codec.kernel;
    return tasks.reduce((sum, { job: { data, parities, target, length } }) => {
      const inputs = data.filter((bytes) => bytes !== null).length + parities.length;
      return sum + (inputs * target.length) / bytesPerMicrosecond + length / HASHED_BYTES_PER_MICROSECOND;
    }, 0);
  }

  private observe(place: 'inline' | 'pool', runMs: number): void {
    this.options.metrics.histogram('codecRun', { type: 'rebuild', place }).observe(runMs / 1000);
  }

  private async start(): Promise<RebuildPiscina> {
    const { Piscina } = await import('piscina');
    const { codec, threads, idleTimeoutMs = IDLE_TIMEOUT_MS, workerFile } = this.options;
    const setup: WorkerSetup = { k: codec.code.k, m: codec.code.m, kernel: codec.kernel.name };
    const piscina: RebuildPiscina = new Piscina({
      filename: (workerFile ?? new URL('./worker.js', import.meta.url)).href,
      workerData: setup,
      minThreads: 0,
      maxThreads: threads,
      idleTimeout: idleTimeoutMs,
      // Otherwise a thread stands still between batches, and does not let go of memory that it has seen.
      atomics: 'disabled',
      niceIncrement: process.platform === 'linux' ? NICE_INCREMENT : 0,
      recordTiming: false,
      workerHistogram: false,
    });
    // Piscina would leave the batch of a thread that dies while it starts waiting for ever. It tells the two ways to die by different events.
    const onDeath = (): void => queueMicrotask(() => void this.discardIfStuck(piscina));
    piscina.on('error', onDeath);
    piscina.on('workerDestroy', onDeath);
    return piscina;
  }

  private async discardIfStuck(piscina: RebuildPiscina): Promise<void> {
    if (piscina.threads.length > 0 || piscina.queueSize === 0) return;
    this.piscina = undefined;
    await piscina.destroy();
  }
}

function closedError(): DcacheError {
  return new DcacheError('SHUTTING_DOWN', 'the codec pool is closed');
}
