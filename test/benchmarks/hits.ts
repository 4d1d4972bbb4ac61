/**
 * `npm run bench -- hits`: keys held and miss ratio for the same resident memory. Five dcache nodes with RS(3,2) and `--eviction lru` run first.
 * Valkey then runs with `allkeys-lru` and `allkeys-lfu`, once with the same resident memory and once with the same number of keys. One Valkey
 * process is counted three times, for a primary and two replicas. That favours Valkey, because a real primary also has a replication backlog.
 *
 * Every cache is first filled with what an exact LRU cache of its size would hold. Then all get the same Zipf reads, and a miss writes the key.
 * The last quarter of the reads is measured. Sizes vary (shared/value-sizes.ts), and Valkey has `activedefrag`. Linux only. Options:
 *
 *   --shapes=20+273,44+1030,67+2439   bytes of a key and of the mean value; the defaults are from Twitter's published cache cluster statistics
 *   --max-memory=192mb                of each dcache node
 *   --reads=3000000                   for each shape and cache, warm-up included
 *   --key-space=8                     the number of keys, as a multiple of what would fit dcache's limits without overhead
 *   --exponent=0.99                   of the Zipf distribution, above 0 and below 1
 *   --valkey=PROGRAM                  by default $VALKEY_9_SERVER, or valkey-server; "none" measures dcache alone
 *   --program=FILE                    the bin/dcache of another build
 *   --trace=FILE                      replays a file with one key per line, which may be compressed with gzip, instead of Zipf reads
 *
 * A trace starts on caches that are full of other keys, and all its reads are measured. The defaults are then --shapes=20+4000,
 * --max-memory=32mb and the whole file.
 */
import { resolve } from 'node:path';
import { parseBytes } from '../../src/base/amounts.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import type { EntrySize } from '../../src/bench/workload/entries.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { KEY_DIGITS } from './hits/filling-client.js';
import { measureShape, type Plan } from './hits/measure.js';
import { readTraceFile, type TraceFile } from './hits/trace-file.js';
import { checkCanDefragment } from './redis/active-defrag.js';
import { runBenchmark } from './redis/generator.js';
import { parseFlags, print, refuse } from './shared/command-line.js';

const MIB = 2 ** 20;
const HEAD = ['Key + value', 'Cache', 'Resident MiB', 'Keys held', 'Miss ratio', 'Reads per key held'];

const DEFAULTS = {
  zipf: { shapes: '20+273,44+1030,67+2439', maxMemory: '192mb', reads: '3000000' },
  trace: { shapes: '20+4000', maxMemory: '32mb', reads: '9999999999' },
} as const;

interface Options {
  readonly plans: readonly Plan[];
  readonly tracePath: string | undefined;
}

function readOptions(): Options {
  const given = parseFlags({
    shapes: undefined,
    'max-memory': undefined,
    reads: undefined,
    'key-space': undefined,
    exponent: undefined,
    valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
    program: undefined,
    trace: undefined,
  });
  if (given.trace !== undefined && (given['key-space'] ?? given.exponent) !== undefined)
    throw new RangeError('--key-space and --exponent describe Zipf reads; omit them with --trace');
  const defaults = DEFAULTS[given.trace === undefined ? 'zipf' : 'trace'];
  const flags = {
    ...given,
    shapes: given.shapes ?? defaults.shapes,
    'max-memory': given['max-memory'] ?? defaults.maxMemory,
    reads: given.reads ?? defaults.reads,
    'key-space': given['key-space'] ?? '8',
    exponent: given.exponent ?? '0.99',
  };
  const between = (flag: 'reads' | 'key-space' | 'exponent', above: number, below: number): number => {
    const value = Number(flags[flag]);
    if (value > above && value < below) return value;
    throw new RangeError(`--${flag} is "${flags[flag]}"; it must be above ${above} and below ${below}`);
  };
  const maxMemoryBytes = parseBytes(flags['max-memory']);
  if (maxMemoryBytes === undefined)
    throw new RangeError(`--max-memory is "${flags['max-memory']}"; it must be a size such as 192mb`);
  const valkey = flags.valkey === 'none' ? undefined : flags.valkey;
  const common = {
    maxMemoryBytes,
    reads: Math.ceil(between('reads', 0, 1e10)),
    keySpace: between('key-space', 2, 100),
    exponent: between('exponent', 0, 1),
    valkey,
    program: flags.program === undefined ? undefined : resolve(flags.program),
  };
  const plans = flags.shapes.split(',').map((shape) => ({ ...common, size: parseShape(shape) }));
  if (valkey !== undefined) checkCanDefragment(valkey);
  // npm runs scripts in the package's root, and names the caller's directory in INIT_CWD.
  const tracePath = flags.trace === undefined ? undefined : resolve(process.env['INIT_CWD'] ?? '', flags.trace);
  return { plans, tracePath };
}

function loadTrace(path: string, maxReads: number | undefined): Promise<TraceFile> {
  return readTraceFile(path, maxReads).catch((error: unknown) =>
    refuse(`the trace ${path} cannot be replayed: ${error instanceof Error ? error.message : String(error)}`),
  );
}

function parseShape(shape: string): EntrySize {
  const [, keyBytes = 0, valueBytes = 0] = /^(\d+)\+(\d+)$/.exec(shape)?.map(Number) ?? [];
  if (keyBytes >= KEY_DIGITS) return { keyBytes, valueBytes };
  throw new RangeError(`--shapes has "${shape}"; a shape is KEY+VALUE in bytes, with a key of at least ${KEY_DIGITS}`);
}

async function main({ plans, tracePath }: Options): Promise<void> {
  const formatInteger = (amount: number): string => Math.round(amount).toLocaleString('en-US');
  const trace = tracePath === undefined ? undefined : await loadTrace(tracePath, plans[0]?.reads);
  if (trace !== undefined) print(`${formatInteger(trace.reads)} reads of ${formatInteger(trace.distinctKeys)} keys`);
  const body: string[][] = [];
  for (const plan of plans) {
    const shape = `${plan.size.keyBytes} + ${formatInteger(plan.size.valueBytes)}`;
    const report = (line: string): void => print(`${formatInteger(process.uptime())} s, ${shape}: ${line}`);
    const rows = await untilStopped((signal) => measureShape({ ...plan, trace }, report, signal));
    if (trace !== undefined && rows.every(({ keys }) => keys >= trace.distinctKeys))
      report('all keys of the trace fit; lower --max-memory or enlarge --shapes to compare eviction');
    for (const { system, residentBytes, keys, missRatio } of rows) {
      const misses = `${(100 * missRatio).toFixed(2)}%`;
      body.push([
        shape,
        system,
        formatInteger(residentBytes / MIB),
        formatInteger(keys),
        misses,
        ((trace ?? plan).reads / keys).toFixed(1),
      ]);
    }
  }
  const { cpus, cpuModel, node } = describeMachine(true);
  const valkey = plans[0]?.valkey;
  const baseline = valkey === undefined ? '' : `; ${versionOf(valkey)}, one process counted three times`;
  process.stdout.write(`${plainTable(HEAD, body)}\n${cpus} cores (${cpuModel}), Node ${node}${baseline}.\n`);
}

await runBenchmark(readOptions, main);
