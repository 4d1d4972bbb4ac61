/**
 * `npm run bench -- persist` measures the sets per second of three nodes with RS(2,1) for each setting of --persist,
 * compared with Redis for each `appendfsync`. The systems alternate, and each
 * is under load for one minute in total, so that dcache writes images and Redis rewrites its AOF. Linux only.
 *
 *   --rounds=6 --seconds=10 --value-bytes=100 --connections=50 --keys=100000
 *   --settings=stop,everysec,always --rival=yes
 *   --rate=N                  so many sets a second for every system, which makes their CPU times comparable
 *   --warm-up=3               seconds
 *   --kills=10 --mib=2048     instead: five nodes with so many values are killed together under 32 writers, so often with each setting
 */
import { median } from '../../src/bench/measure/statistics.js';
import { redisVersion, startRedisServers } from '../../src/bench/rivals/redis.js';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { killAll } from './persist/kills.js';
import { type LapResult, runLap } from './redis/lap.js';
import { startDcache, type System } from './redis/systems.js';
import { refuse, parseFlags } from './shared/command-line.js';

const flags = parseFlags({
  rounds: '6',
  seconds: '10',
  'value-bytes': '100',
  connections: '50',
  keys: '100000',
  settings: 'stop,everysec,always',
  rival: 'yes',
  rate: undefined,
  'warm-up': '3',
  kills: undefined,
  mib: '2048',
});
/** dcache's settings, and their Redis equivalents. */
const ALL_SETTINGS = [
  ['stop', 'no'],
  ['everysec', 'everysec'],
  ['always', 'always'],
] as const;
const SETTINGS = ALL_SETTINGS.filter(([persist]) => flags.settings.split(',').includes(persist));

interface Contender extends Pick<System, 'name' | 'endpoints' | 'pids' | 'stop'> {
  readonly laps: LapResult[];
  readonly first: Contender | undefined;
}

async function startAll(signal: AbortSignal, started: Contender[]): Promise<void> {
  for (const [persist] of SETTINGS) {
    const system = await startDcache('ecc', undefined, undefined, { persist });
    started.push({ ...system, name: `dcache, --persist ${persist}`, laps: [], first: started[0] });
  }
  for (const [, fsync] of flags.rival !== 'yes' || redisVersion() === undefined ? [] : SETTINGS) {
    const servers = await startRedisServers(0, signal, undefined, ['--appendonly', 'yes', '--appendfsync', fsync]);
    const endpoints = servers.ports.map((port) => ({ host: '127.0.0.1', port }));
    started.push({
      ...servers,
      endpoints,
      name: `Redis, appendfsync ${fsync}`,
      laps: [],
      first: started[SETTINGS.length],
    });
  }
}

function lapOf({ endpoints, pids }: Contender, seed: number, ms: number): Promise<LapResult> {
  const shape = { operation: 'set', valueBytes: Number(flags['value-bytes']), replicas: 0 } as const;
  return runLap({
    endpoints,
    pids,
    shape,
    connections: Number(flags.connections),
    depth: 1,
    ...(flags.rate !== undefined && { rate: Number(flags.rate) }),
    keys: Number(flags.keys),
    random: { seed, ms },
  });
}

function rowOf({ name, laps, first }: Contender): string[] {
  const rate = ({ answered, seconds }: LapResult): number => answered / seconds;
  const formatInteger = (number: number): string => Math.round(number).toLocaleString('en-US');
  const cpuOf = ({ systemCpuSeconds, answered }: LapResult): number => (1e6 * systemCpuSeconds) / answered;
  const rates = laps.map(rate);
  const share = median(laps.map((lap, i) => rate(lap) / rate(first?.laps[i] ?? lap)));
  return [
    ...[
      name,
      formatInteger(median(rates)),
      `${formatInteger(Math.min(...rates))} to ${formatInteger(Math.max(...rates))}`,
      share.toFixed(2),
    ],
    formatInteger(median(laps.map(cpuOf))),
    median(laps.map((lap, i) => cpuOf(lap) / cpuOf(first?.laps[i] ?? lap))).toFixed(2),
    median(laps.map(({ p50Ms }) => p50Ms)).toFixed(2),
    median(laps.map(({ p99Ms }) => p99Ms)).toFixed(1),
    formatInteger(laps.reduce((sum, { failed }) => sum + failed, 0)),
  ];
}

async function compare(signal: AbortSignal): Promise<string> {
  const contenders: Contender[] = [];
  try {
    await startAll(signal, contenders);
    for (const contender of contenders) await lapOf(contender, 0, 1000 * Number(flags['warm-up']));
    for (let round = 1; round <= Number(flags.rounds); round++) {
      process.stderr.write(`round ${round} of ${flags.rounds}\n`);
      for (const contender of contenders) {
        signal.throwIfAborted();
        contender.laps.push(await lapOf(contender, round, 1000 * Number(flags.seconds)));
      }
    }
    return plainTable(
      ['', 'sets a second', 'spread', 'share', 'µs each', 'CPU ratio', 'p50 ms', 'p99 ms', 'failed'],
      contenders.map(rowOf),
    );
  } finally {
    await Promise.all(contenders.map((contender) => contender.stop()));
  }
}

const isCount = (text = '1'): boolean => Number(text) > 0 && Number(text) < Infinity;
if (
  ![
    flags.rounds,
    flags.seconds,
    flags['value-bytes'],
    flags.connections,
    flags.keys,
    flags.rate,
    flags['warm-up'],
    flags.kills,
    flags.mib,
  ].every((text) => isCount(text))
)
  refuse('all options take numbers above 0');
const reported =
  flags.kills === undefined ? await untilStopped(compare) : await killAll(Number(flags.kills), Number(flags.mib));
const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
process.stdout.write(`${reported}\n\n${cpus} x ${cpuModel}, load ${loadAverage.toFixed(1)}, Node ${node}\n`);
