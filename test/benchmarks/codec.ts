/**
 * `npm run bench -- codec` measures the erasure codec by operation, size and code, compared with the addon's own
 * `encode`. It also measures the main-thread cost of rebuilding segments inline and in the pool. Options: --json for
 * programs, --code=3,2 for one code only.
 */
import { performance } from 'node:perf_hooks';
import { NULL_METRICS } from '../../src/base/metrics.js';
import { erasureCode, type ErasureCode, firstPositions } from '../../src/core/erasure/erasure-code.js';
import { ErasureCodec, ScheduleCache } from '../../src/core/erasure/erasure-codec.js';
import { loopKernel, type XorKernel } from '../../src/core/erasure/xor-kernel.js';
import type { RebuildJob } from '../../src/core/recovery/rebuild-plan.js';
import { CodecPool } from '../../src/platform/threads/codec-pool/codec-pool.js';
import { chooseKernel } from '../../src/platform/threads/codec-pool/xor-kernels.js';
import { loadAddon } from '../platform/threads/codec-pool/reed-solomon-addon.js';
import { interleave, type Contender } from './shared/interleave.js';

const CODES = [
  [2, 1],
  [3, 2],
  [4, 2],
  [8, 3],
] as const;
const SIZES = [64, 256, 1024, 4096, 16_384, 65_536, 262_144, 1_048_576];
const OPERATIONS = ['encode', 'fold', 'rebuild'] as const;
const ROUNDS = 11;
const ROUND_MS = 10;
const LARGE_ROUND_MS = 40;
const LARGE_SHARD_BYTES = 65_536;
const SEGMENT_BYTES = 262_144;
/** The number of segments that a resync rebuilds concurrently. */
const BATCHES = [1, 4, 16];
const POOL_MS = 1_000;

type Operation = (typeof OPERATIONS)[number];

/** One line of the result: the time per call, and the bytes read per second. */
interface Row {
  readonly code: string;
  readonly shardBytes: number;
  readonly operation: Operation;
  readonly place: string;
  readonly microseconds: number;
  readonly megabytesPerSecond: number;
}

/** Shards of one stripe in one shared memory: k data shards, m parity shards, and m to write to. */
function makeStripe({ k, m }: ErasureCode, shardBytes: number) {
  const memory = new SharedArrayBuffer((k + 2 * m) * shardBytes);
  new Uint32Array(memory).forEach((_, i, words) => (words[i] = Math.imul(i, 0x9e3779b1)));
  const shards = Array.from({ length: k + 2 * m }, (_, i) => new Uint8Array(memory, i * shardBytes, shardBytes));
  const [first, last, spare] = [shards[0], shards[k + m - 1], shards[k + m]];
  if (first === undefined || last === undefined || spare === undefined) throw new RangeError('k and m are 1 or more');
  const [data, parity] = [shards.slice(0, k), shards.slice(k, k + m)];
  const parities = [{ index: m - 1, contributions: firstPositions(k), bytes: last }];
  const lost: RebuildJob = {
    data: [null, ...data.slice(1)],
    parities,
    position: 0,
    target: spare,
    length: shardBytes,
  };
  return { data, parity, first, last, lost, memory };
}

function operate(name: string, codec: ErasureCodec, operation: Operation, shardBytes: number): Contender {
  const { data, parity, first, last, lost } = makeStripe(codec.code, shardBytes);
  const wanted = [{ shard: { type: 'data' as const, position: 0 }, target: lost.target }];
  const once = {
    encode: () => codec.encode(data, parity),
    fold: () => codec.fold(0, first, codec.code.m - 1, last),
    rebuild: () => codec.rebuild({ ...lost, wanted }),
  }[operation];
  const run = (times: number) => {
    for (let i = 0; i < times; i++) once();
  };
  return { name, run };
}

function addonEncode(code: ErasureCode, shardBytes: number): Contender {
  const { k, m } = code;
  const addon = loadAddon();
  const context = addon.create(k, m);
  const { memory } = makeStripe(code, shardBytes);
  const [data, parity] = [Buffer.from(memory, 0, k * shardBytes), Buffer.from(memory, k * shardBytes, m * shardBytes)];
  const once = () =>
    new Promise<void>((resolve) => {
      const [sources, targets] = [2 ** k - 1, (2 ** m - 1) * 2 ** k];
      addon.encode(context, sources, targets, data, 0, data.length, parity, 0, parity.length, () => resolve());
    });
  const run = async (times: number) => {
    for (let i = 0; i < times; i++) await once();
  };
  return { name: "addon's encode", run };
}

async function compareCode(code: ErasureCode, kernel: XorKernel): Promise<Row[]> {
  const codecs = [kernel, loopKernel].map((each) => new ErasureCodec(code, each));
  const rows: Row[] = [];
  for (const shardBytes of SIZES) {
    for (const operation of OPERATIONS) {
      const contenders = codecs.map((codec) => operate(codec.kernel.name, codec, operation, shardBytes));
      if (operation === 'encode') contenders.push(addonEncode(code, shardBytes));
      const roundMs = shardBytes >= LARGE_SHARD_BYTES ? LARGE_ROUND_MS : ROUND_MS;
      for (const { name, microseconds } of await interleave(contenders, ROUNDS, roundMs)) {
        const megabytesPerSecond = ((operation === 'fold' ? 1 : code.k) * shardBytes) / microseconds;
        rows.push({ code: nameOf(code), shardBytes, operation, place: name, microseconds, megabytesPerSecond });
      }
    }
  }
  return rows;
}

/** Measures the microseconds per segment for which this thread's event loop is busy. */
async function mainThreadCosts(kernel: XorKernel) {
  const code = erasureCode(3, 2);
  const workerFile = new URL('../platform/threads/codec-pool/worker.js', import.meta.url);
  const pool = new CodecPool({ codec: new ErasureCodec(code, kernel), threads: 1, metrics: NULL_METRICS, workerFile });
  const costs = [];
  for (const batch of BATCHES) {
    const jobs = Array.from({ length: batch }, () => makeStripe(code, SEGMENT_BYTES).lost);
    for (const priority of ['urgent', 'background'] as const) {
      const runAll = async () => void (await Promise.all(jobs.map((job) => pool.run(job, priority))));
      for (let i = 0; i < 100; i++) await runAll();
      const [before, startMs] = [performance.eventLoopUtilization(), performance.now()];
      let segments = 0;
      for (; performance.now() - startMs < POOL_MS; segments += batch) {
        await runAll();
        await new Promise((resolve) => setImmediate(resolve));
      }
      const { active } = performance.eventLoopUtilization(before);
      costs.push({ batch, place: priority === 'urgent' ? 'here' : 'pool', microseconds: (1000 * active) / segments });
    }
  }
  await pool.close();
  return costs;
}

/** XORs of packets, copies included, before and after common sums are shared. */
function xorCounts() {
  return [...CODES, [6, 3] as const, [10, 4] as const].map(([k, m]) => {
    const code = erasureCode(k, m);
    const counts = new ScheduleCache(code).encode().map(({ packetOperations }) => packetOperations);
    let ones = 0;
    for (let row = 0; row < code.matrix.rows; row++) ones += code.matrix.ones(row).length;
    return { code: nameOf(code), packetsPerShard: code.packetsPerShard, ones, xors: Math.min(...counts) };
  });
}

function nameOf({ k, m }: ErasureCode): string {
  return `RS(${k},${m})`;
}

function printRows(rows: readonly Row[]): void {
  const variants = [...new Set(rows.map(({ place }) => place))];
  const print = (...cells: string[]) =>
    console.log(cells.map((cell, i) => (i === 0 ? cell.padEnd(20) : cell.padStart(18))).join(''));
  for (const code of new Set(rows.map((row) => row.code))) {
    console.log(`\n${code}: microseconds a call (MB/s of data read)`);
    print('', ...variants);
    for (const operation of OPERATIONS) {
      for (const shardBytes of SIZES) {
        const cells = variants.map((runsOn) => {
          const row = rows.find(
            (r) => r.code === code && r.operation === operation && r.shardBytes === shardBytes && r.place === runsOn,
          );
          return row === undefined ? '' : `${row.microseconds.toFixed(1)} (${row.megabytesPerSecond.toFixed(0)})`;
        });
        print(`${operation} ${shardBytes} B`, ...cells);
      }
    }
  }
}

async function main(args: readonly string[]): Promise<void> {
  const { kernel, addonProblem } = chooseKernel();
  if (addonProblem !== null) throw new Error(`nothing to compare with: ${addonProblem}`);
  const only = args.find((arg) => arg.startsWith('--code='))?.slice('--code='.length);
  const rows: Row[] = [];
  for (const [k, m] of CODES.filter((code) => only === undefined || only === code.join()))
    rows.push(...(await compareCode(erasureCode(k, m), kernel)));
  const result = { rows, mainThread: await mainThreadCosts(kernel), xorCounts: xorCounts() };
  if (args.includes('--json')) {
    console.log(JSON.stringify(result));
    return;
  }
  printRows(rows);
  console.log('\nRS(3,2), segments of 256 KiB: microseconds of the main thread for one that is rebuilt');
  for (const { batch, place, microseconds } of result.mainThread) {
    console.log(`  ${`${batch} together, ${place}`.padEnd(24)} ${microseconds.toFixed(0)}`);
  }
  console.log('\nPacket XORs to encode, of the ones in the bit-matrix');
  for (const { code, ones, xors } of result.xorCounts) console.log(`  ${code.padEnd(10)} ${xors} of ${ones}`);
}

await main(process.argv.slice(2));
