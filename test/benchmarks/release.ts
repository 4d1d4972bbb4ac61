/**
 * `npm run bench -- release` compares the CPU time of three nodes per `SET` and `GET` with that of another build. Two
 * warm clusters take turns in short windows, so that both meet the same machine. Processes also differ by what their
 * compiler happened to do, so the confidence interval is taken over fresh pairs of clusters. Linux only. Options:
 *
 *   --against=0.3.0      a release, or the folder of a built clone; `.` measures the error of the method
 *   --loads=1x1          connections x pipeline depth, such as 1x1,50x16; all use one node
 *   --pairs=8 --windows=16 --ms=150 --warm-up-ms=2000
 *   --mode=raft          instead of ecc mode with RS(2,1)
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { listReleases, prepareRelease, releaseFolder } from '../../bin/tooling/releases.mjs';
import { median } from '../../src/bench/measure/statistics.js';
import { type Lap, runLap } from './redis/lap.js';
import type { RequestShape } from './redis/request-batch.js';
import { startDcache, type System } from './redis/systems.js';
import { estimateRatio } from './release/paired-ratio.js';
import { refuse, parseFlags } from './shared/command-line.js';

const KEYS = 10_000;
const VALUE_BYTES = 100;

const flags = parseFlags({
  against: '0.3.0',
  loads: '1x1',
  pairs: '8',
  windows: '16',
  ms: '150',
  'warm-up-ms': '2000',
  mode: 'ecc',
});

type Load = Pick<Lap, 'connections' | 'depth'> & { readonly shape: RequestShape };
/** The microseconds of CPU time per request, of this build and of the other. */
type Micros = readonly [own: number, other: number];

function loadOf(operation: 'set' | 'get', form: string): Load {
  const [, connections, depth] = /^([1-9]\d*)x([1-9]\d*)$/.exec(form) ?? [];
  if (depth === undefined)
    refuse(`--loads has "${form}"; each load must be CONNECTIONSxDEPTH with numbers above 0, like 1x1,50x16`);
  const shape = { operation, valueBytes: VALUE_BYTES, replicas: 0 };
  return { shape, connections: Number(connections), depth: Number(depth) };
}

async function programOf(name: string): Promise<string> {
  const releases = listReleases();
  const release = releases.find((each) => each.release === name);
  if (release !== undefined) await prepareRelease(release);
  const program = join(release === undefined ? resolve(name) : releaseFolder(release), 'bin/dcache');
  if (existsSync(program)) return program;
  const names = releases.map((each) => each.release).join(', ');
  refuse(
    `--against is "${name}"; it must be one of the releases ${names}, or the folder of a built clone with bin/dcache`,
  );
}

/** The clock ticks of /proc/PID/stat are too coarse for a short window. */
function cpuNanosOf(pids: readonly number[]): number {
  const files = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}/schedstat`),
  );
  return files.reduce((sum, file) => sum + Number.parseInt(readFileSync(file, 'utf8'), 10), 0);
}

/** @param random See `Lap`. */
async function microsPerRequest({ endpoints, pids }: System, load: Load, random: Lap['random']): Promise<number> {
  const before = cpuNanosOf(pids);
  const lap = await runLap({ ...load, endpoints: endpoints.slice(0, 1), pids: [], keys: KEYS, random });
  if (lap.failed > 0) throw new Error(`${lap.failed} requests failed: ${lap.failure}`);
  return (cpuNanosOf(pids) - before) / 1000 / lap.answered;
}

async function alternate(own: System, other: System, load: Load, windows: number): Promise<readonly Micros[]> {
  const all: Micros[] = [];
  for (let seed = 0; seed < windows; seed++) {
    const measure = (system: System): Promise<number> => microsPerRequest(system, load, { seed, ms: Number(flags.ms) });
    const early = seed % 2 === 0 ? undefined : await measure(other);
    all.push([await measure(own), early ?? (await measure(other))]);
  }
  return all;
}

/** Returns the windows of each load. */
async function measurePair(
  program: string,
  loads: readonly Load[],
  isOwnFirst: boolean,
): Promise<readonly (readonly Micros[])[]> {
  const mode = flags.mode === 'raft' ? 'raft' : 'ecc';
  const started: System[] = [];
  try {
    for (const each of isOwnFirst ? [undefined, program] : [program, undefined])
      started.push(await startDcache(mode, undefined, each));
    const [own, other] = (isOwnFirst ? started : started.toReversed()) as [System, System];
    for (const system of started) await microsPerRequest(system, loadOf('set', '8x16'), undefined);
    // The compiler needs more requests than a single connection sends in the warm-up.
    for (const operation of ['set', 'get'] as const) await alternate(own, other, loadOf(operation, '4x4'), 8);
    const results: (readonly Micros[])[] = [];
    for (const load of loads) {
      await alternate(own, other, load, Math.ceil(Number(flags['warm-up-ms']) / Number(flags.ms)));
      results.push(await alternate(own, other, load, Number(flags.windows)));
    }
    return results;
  } finally {
    await Promise.all(started.map((system) => system.stop()));
  }
}

const loads = flags.loads.split(',').flatMap((form) => [loadOf('set', form), loadOf('get', form)]);
const program = await programOf(flags.against);
const pairs: (readonly (readonly Micros[])[])[] = [];
while (pairs.length < Number(flags.pairs)) pairs.push(await measurePair(program, loads, pairs.length % 2 === 0));
for (const [i, { shape, connections, depth }] of loads.entries()) {
  const windows = pairs.map((pair) => pair[i] ?? []);
  const { ratio, low, high } = estimateRatio(
    windows.map((pairWindows) => median(pairWindows.map(([own, other]) => own / other))),
  );
  const [own, other] = [0, 1].map((side) => median(windows.flat().map((micros) => micros[side] ?? NaN)).toFixed(1));
  console.log(
    `${shape.operation.toUpperCase()} ${connections}x${depth}: ${own} µs, ${other} µs with ${flags.against}; ` +
      `ratio ${ratio.toFixed(3)} (95%: ${low.toFixed(3)} to ${high.toFixed(3)})`,
  );
}
