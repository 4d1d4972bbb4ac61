import { afterEach, describe, expect, it } from 'vitest';
import { NULL_METRICS, type Metrics } from '../../../../src/base/metrics.js';
import { erasureCode } from '../../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { loopKernel, type XorKernel } from '../../../../src/core/erasure/xor-kernel.js';
import type { RebuildJob } from '../../../../src/core/recovery/rebuild-plan.js';
import { type FoldJob, runFolds } from '../../../../src/core/replication/fold-job.js';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';
import { CodecPool, type CodecPoolOptions } from '../../../../src/platform/threads/codec-pool/codec-pool.js';
import { chooseKernel } from '../../../../src/platform/threads/codec-pool/xor-kernels.js';
import { builtFile } from '../../../built.js';
import { at, complete, emptyShards, randomShards } from '../../../core/erasure/shards.js';

const [K, M] = [3, 2];
const LARGE = 256 * 1024;

let pool: CodecPool | undefined;

afterEach(async () => {
  await pool?.close();
  pool = undefined;
});

function openPool(options: Partial<CodecPoolOptions> = {}, kernel: XorKernel = chooseKernel().kernel): CodecPool {
  const codec = new ErasureCodec(erasureCode(K, M), kernel);
  const workerFile = builtFile('platform/threads/codec-pool/worker.js');
  return (pool = new CodecPool({ codec, threads: 1, metrics: NULL_METRICS, workerFile, ...options }));
}

/** A lost segment, and the job that computes it. */
interface LostSegment {
  readonly segment: Uint8Array;
  readonly job: RebuildJob;
}

function lost(sizeBytes: number, seed = 1): LostSegment {
  const shared = (bytes: Uint8Array): Uint8Array => {
    const copy = new Uint8Array(new SharedArrayBuffer(bytes.length));
    copy.set(bytes);
    return copy;
  };
  const [data, parity] = [randomShards(seed, K, sizeBytes), emptyShards(M, sizeBytes)];
  new ErasureCodec(erasureCode(K, M), loopKernel).encode(data, parity);
  const target = shared(new Uint8Array(sizeBytes));
  const parities = [complete(K, 1, shared(at(parity, 1)))];
  const job = { data: [null, ...data.slice(1).map(shared)], parities, position: 0, target, length: sizeBytes };
  return { segment: at(data, 0), job };
}

async function expectRebuilt({ segment, job }: LostSegment, done: Promise<number>): Promise<void> {
  expect(await done).toBe(hashBytes(segment, segment.length, 0));
  expect(Buffer.compare(job.target, segment)).toBe(0);
}

/** What has been observed, as `NAME PLACE`. */
function counted(): { readonly metrics: Metrics; readonly observed: string[] } {
  const observed: string[] = [];
  const histogram: Metrics['histogram'] = (name, labels) => ({
    observe: () => observed.push([name, 'place' in labels ? labels.place : ''].join(' ').trim()),
  });
  return { metrics: { ...NULL_METRICS, histogram }, observed };
}

function withCode(code: string): unknown {
  return expect.objectContaining({ code });
}

describe('a segment', () => {
  it('that a request waits for is computed in this thread', async () => {
    const { metrics, observed } = counted();
    const opened = openPool({ metrics });
    const one = lost(LARGE);
    await expectRebuilt(one, opened.run(one.job, 'urgent'));
    expect(observed).toEqual(['codecRun inline']);
    expect(await opened.threadCount()).toBe(0);
  });

  it.each([chooseKernel().kernel, loopKernel])(
    'that no request waits for is computed in another thread ($name)',
    async (kernel) => {
      const { metrics, observed } = counted();
      const opened = openPool({ metrics }, kernel);
      const several = [1, 2, 3].map((seed) => lost(LARGE, seed));
      await Promise.all(several.map((each) => expectRebuilt(each, opened.run(each.job, 'background'))));
      expect(observed.filter((each) => each === 'codecRun pool')).toHaveLength(3);
      expect(observed.filter((each) => each === 'codecWait')).toHaveLength(3);
    },
  );

  it('that is short is not sent to a thread', async () => {
    const opened = openPool();
    const one = lost(4096);
    await expectRebuilt(one, opened.run(one.job, 'background'));
    expect(await opened.threadCount()).toBe(0);
  });

  it('that cannot be computed fails alone', async () => {
    const opened = openPool();
    const [one, other] = [lost(LARGE), lost(LARGE)];
    const done = opened.run(one.job, 'background');
    await expect(opened.run({ ...other.job, parities: [] }, 'background')).rejects.toEqual(withCode('ECC_UNDECODABLE'));
    await expectRebuilt(one, done);
    await expect(opened.run({ ...other.job, parities: [] }, 'urgent')).rejects.toEqual(withCode('ECC_UNDECODABLE'));
  });
});

describe('the threads', () => {
  it('accept any number of segments, and exit when idle', async () => {
    const opened = openPool({ threads: 2, idleTimeoutMs: 20 });
    const many = Array.from({ length: 50 }, (_, seed) => lost(65_536, seed));
    await Promise.all(many.map((each) => expectRebuilt(each, opened.run(each.job, 'background'))));
    await expect.poll(() => opened.threadCount()).toBe(0);
    const one = lost(LARGE);
    await expectRebuilt(one, opened.run(one.job, 'background'));
  });

  it('that die fail their batch, and nothing else', async () => {
    const opened = openPool({ workerFile: new URL('./dying-worker.mjs', import.meta.url) });
    const [one, fatal] = [lost(LARGE), lost(LARGE)];
    at(fatal.job.parities, 0).bytes.set([0xde, 0xad]);
    await expectRebuilt(one, opened.run(one.job, 'background'));
    await expect(opened.run(fatal.job, 'background')).rejects.toEqual(withCode('CODEC_WORKER_LOST'));
    await expectRebuilt(one, opened.run(one.job, 'background'));
  });

  it('that never start fail the segments instead of keeping them', async () => {
    const opened = openPool({ workerFile: new URL('./exiting-worker.mjs', import.meta.url) });
    for (const seed of [1, 2]) {
      await expect(opened.run(lost(LARGE, seed).job, 'background')).rejects.toEqual(withCode('CODEC_WORKER_LOST'));
    }
  });

  it('that hang are replaced, and fail their batch', async () => {
    const workerFile = new URL('../../../actors/runtime/fixtures/hanging-thread.mjs', import.meta.url);
    const opened = openPool({ workerFile, batchTimeoutMs: 50 });
    for (const seed of [1, 2]) {
      await expect(opened.run(lost(LARGE, seed).job, 'background')).rejects.toEqual(withCode('CODEC_WORKER_LOST'));
      expect(await opened.threadCount()).toBe(0);
    }
  });

  it('exit with the pool, which rejects unfinished work', async () => {
    const opened = openPool();
    const one = lost(LARGE);
    await opened.run(one.job, 'background');
    const refused = expect(opened.run(one.job, 'background')).rejects.toEqual(withCode('SHUTTING_DOWN'));
    await opened.close();
    await refused;
    await expect(opened.run(one.job, 'urgent')).rejects.toEqual(withCode('SHUTTING_DOWN'));
    expect(await opened.threadCount()).toBe(0);
  });
});

describe('a batch of folds', () => {
  function foldJob(): FoldJob {
    const { parities, data, target } = lost(LARGE).job;
    const bytes = data[1]!;
    const change = { type: 'fold', position: 1, bytes, length: LARGE, checksum: hashBytes(bytes, LARGE, 0) } as const;
    return { parityIndex: 1, shard: at(parities, 0).bytes, changes: [change, { ...change, checksum: 0 }], target };
  }

  it('has the same results in a worker as in this thread', async () => {
    const { metrics, observed } = counted();
    const [job, local] = [foldJob(), foldJob()];
    const outcome = await new Promise((resolve) => openPool({ metrics }).fold([job], resolve));
    expect(outcome).toEqual([runFolds(new ErasureCodec(erasureCode(K, M), loopKernel), local)]);
    expect(Buffer.compare(job.target, local.target)).toBe(0);
    expect(observed).toEqual(['codecRun pool', 'codecRun pool']);
  });

  it('fails when its worker dies', async () => {
    const opened = openPool({ workerFile: new URL('./dying-worker.mjs', import.meta.url) });
    expect(await new Promise((resolve) => opened.fold([foldJob()], resolve))).toEqual(withCode('CODEC_WORKER_LOST'));
  });
});
