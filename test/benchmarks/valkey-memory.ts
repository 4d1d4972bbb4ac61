/**
 * `npm run bench -- valkey-memory` measures the `used_memory` of a string with a TTL in one Valkey, and fits the line by which
 * `dcache estimate` turns `--data-size` into a number of keys (`VALKEY_MEMORY`). Sizes vary (shared/value-sizes.ts). Options:
 *
 *   --sizes=30,100,...   mean bytes of a value, at least two sizes
 *   --mib=200            the most keys and values of each size
 *   --valkey=PROGRAM     by default $VALKEY_9_SERVER, or valkey-server
 */
import { Redis } from 'ioredis';
import { startRedisServers } from '../../src/bench/rivals/redis.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { plainKeyOf } from '../../src/bench/workload/entries.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { USUAL_KEY_BYTES } from '../../src/transfer/estimate/described-sample.js';
import { VALKEY_MEMORY } from '../../src/transfer/estimate/unit-costs.js';
import { send } from './resident/send.js';
import { parseFlags, positive, refuse } from './shared/command-line.js';
import { valuesAround } from './shared/value-sizes.js';

const MAX_KEYS = 300_000;
const DAY_SECONDS = '86400';

const flags = parseFlags({
  sizes: '30,100,224,500,1000,2000,4000,9000,30000,100000',
  mib: '200',
  valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
});
const sizes = [...new Set(flags.sizes.split(',').map((size) => Math.ceil(positive('sizes', size))))];
const dataBytes = positive('mib', flags.mib) * 1024 ** 2;
if (sizes.length < 2) refuse('--sizes needs two different sizes, to fit a line');
const version = versionOf(flags.valkey) ?? refuse(`${flags.valkey} cannot be run; name Valkey 9 with --valkey`);

interface Point {
  /** The mean size of a key and its value. */
  readonly entryBytes: number;
  readonly usedBytes: number;
}

interface Line {
  readonly perKey: number;
  readonly perByte: number;
}

async function measure(valueBytes: number, signal: AbortSignal): Promise<Point> {
  const entryBytes = USUAL_KEY_BYTES + valueBytes;
  const count = Math.min(MAX_KEYS, Math.ceil(dataBytes / entryBytes));
  const { ports, stop } = await startRedisServers(0, signal, undefined, [], flags.valkey);
  const redis = new Redis(ports[0] ?? 0, '127.0.0.1');
  const used = async (): Promise<number> => Number(/^used_memory:(\d+)/m.exec(await redis.info('memory'))?.[1]);
  try {
    const emptyBytes = await used();
    const valueOf = valuesAround(valueBytes);
    let n = 0;
    const { firstError } = await send(
      [`127.0.0.1:${ports[0]}`],
      () => ['SET', plainKeyOf({ keyBytes: USUAL_KEY_BYTES, valueBytes }, n), valueOf(n++), 'EX', DAY_SECONDS],
      { pipeline: 64, count },
      signal,
    );
    if (firstError !== undefined) throw new Error(`Valkey refused a value: ${firstError}`);
    return { entryBytes, usedBytes: ((await used()) - emptyBytes) / count };
  } finally {
    redis.disconnect();
    await stop();
  }
}

/** Minimizes the squares of the relative errors, so that the large sizes do not decide alone. */
function fit(points: readonly Point[]): Line {
  const sum = (term: (x: number, y: number) => number): number =>
    points.reduce((total, { entryBytes, usedBytes }) => total + term(entryBytes, usedBytes) / usedBytes ** 2, 0);
  const [w, x, y] = [sum(() => 1), sum((a) => a), sum((_, b) => b)];
  const perByte = (w * sum((a, b) => a * b) - x * y) / (w * sum((a) => a * a) - x * x);
  return { perKey: (y - perByte * x) / w, perByte };
}

const points: Point[] = [];
for (const size of sizes) points.push(await untilStopped((signal) => measure(size, signal)));
const fitted = fit(points);
const rows = points.map(({ entryBytes, usedBytes }) => [
  String(entryBytes - USUAL_KEY_BYTES),
  usedBytes.toFixed(0),
  ...[fitted, VALKEY_MEMORY].map(({ perKey, perByte }) => ((perKey + perByte * entryBytes) / usedBytes).toFixed(2)),
]);
console.log(plainTable(['Mean value, bytes', 'Bytes per key', 'Fitted / measured', 'Estimate / measured'], rows));
console.log(
  `The fit is ${fitted.perKey.toFixed(0)} bytes per key and ${fitted.perByte.toFixed(2)} per byte. ${version}`,
);
