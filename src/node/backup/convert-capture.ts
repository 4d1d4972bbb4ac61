/**
 * Converts a capture to an RDB file on worker threads (docs/internals/backup.md). Each thread converts and checksums one
 * share. The caller's thread takes their chunks in rotation, so the same capture and options give the same file.
 */
import { availableParallelism } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { DcacheError, reasonOf } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { workerFlags } from '../../base/worker-flags.js';
import type { SharedSpool, SpoolFile } from '../../platform/disk/spool-file.js';
import type { SpooledCapture } from '../../redis/backup/spooled-capture.js';
import type { CaptureShare } from '../../redis/backup/spooled-keys.js';
import { type RdbFormat, type RdbPart, writeRdb } from '../../redis/rdb/write-rdb.js';
import { ChunkReceiver, type SenderEnd } from './chunk-channel.js';

/** More threads would outrun the one that writes the file. */
const MAX_THREADS = 8;
/** Starting a thread costs about as much as converting this much. */
const MIN_SHARE_BYTES = 32 * 1024 * 1024;
/** Such a thread still gets a third of another's share of a busy core. Niceness is per thread only on Linux. */
const BACKGROUND_NICE_INCREMENT = process.platform === 'linux' ? 5 : 0;
/** A conversion keeps few objects for long. */
const YOUNG_GENERATION_MIB = 4;
/** A thread that is stopped earlier cannot free the memory of its libraries. */
const STOP_TIMEOUT_MS = 1_000;

export interface ConversionJob {
  readonly share: CaptureShare;
  readonly format: RdbFormat;
  readonly spool: SharedSpool;
  readonly channel: SenderEnd;
}

export interface ConversionOptions {
  readonly format: RdbFormat;
  /** Receives the keys that are skipped or changed. */
  readonly omissions: OmissionReport;
  /** Reports how many further keys end in the next chunk. */
  readonly onKeys: (count: number) => void;
  /** Set on a node, whose clients come first: the conversion takes at most half of the cores, at a lower priority. */
  readonly isBackground?: boolean;
  /** Overrides the number of threads, for tests. */
  readonly threads?: number;
  /** Overrides the threads' file, for tests. */
  readonly workerFile?: URL;
}

/**
 * Yields the file. Each chunk is borrowed until the next is requested. The threads have exited when the iteration ends in
 * any way, and only then may the capture be closed. Rejects with a DcacheError.
 */
export function convertCapture(
  capture: SpooledCapture<SpoolFile>,
  options: ConversionOptions,
): AsyncGenerator<Uint8Array> {
  return writeRdb(capture, options.format, convertKeys(capture, options));
}

async function* convertKeys(capture: SpooledCapture<SpoolFile>, options: ConversionOptions): AsyncGenerator<RdbPart> {
  if (capture.keyCount === 0) return;
  const { format, isBackground = false, threads = planThreads(capture.sizeBytes, isBackground), workerFile } = options;
  const { Piscina } = await import('piscina');
  const piscina = new Piscina<ConversionJob, void>({
    ...workerFlags(process.execArgv),
    filename: (workerFile ?? new URL('./conversion-thread.js', import.meta.url)).href,
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    // The rotation needs all shares to run at once.
    minThreads: threads,
    maxThreads: threads,
    niceIncrement: isBackground ? BACKGROUND_NICE_INCREMENT : 0,
    recordTiming: false,
    workerHistogram: false,
  });
  const receivers = Array.from({ length: threads }, () => new ChunkReceiver());
  const onCrash = (cause: unknown): void => {
    const failure = new DcacheError('INTERNAL', `a thread of the backup has failed: ${reasonOf(cause)}`, { cause });
    for (const receiver of receivers) receiver.fail(failure);
  };
  piscina.on('error', onCrash);
  const tasks = receivers.map(({ senderEnd: channel }, index) => {
    const job = { share: capture.share(index, threads), format, spool: capture.spool.shared, channel };
    return piscina.run(job, { transferList: [channel.port] }).catch(onCrash);
  });
  try {
    yield* inRotation(receivers, options);
  } finally {
    for (const receiver of receivers) receiver.close();
    await Promise.race([Promise.all(tasks), delay(STOP_TIMEOUT_MS, undefined, { ref: false })]);
    await piscina.destroy();
  }
}

function planThreads(sizeBytes: number, isBackground: boolean): number {
  const cores = Math.floor(availableParallelism() / (isBackground ? 2 : 1));
  return Math.max(1, Math.min(cores, MAX_THREADS, Math.floor(sizeBytes / MIN_SHARE_BYTES)));
}

async function* inRotation(
  receivers: readonly ChunkReceiver[],
  { omissions, onKeys }: ConversionOptions,
): AsyncGenerator<RdbPart> {
  const waiting = [...receivers];
  for (let [receiver] = waiting; receiver !== undefined; [receiver] = waiting) {
    const next = await receiver.next();
    if (next.type === 'end') {
      omissions.addTotals(next.omissions);
      waiting.shift();
      continue;
    }
    onKeys(next.keys);
    yield next;
    if (next.endsKey) waiting.push(...waiting.splice(0, 1));
  }
}
