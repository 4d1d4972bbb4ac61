/**
 * `npm run bench -- figures` produces the table in the README and docs/reference/performance.md. It measures what one
 * application gets from dcache through common clients, compared with standalone Redis, Redis with a replica that each
 * set waits for, memcached and etcd. The load is sets and gets of 100 bytes on one connection, with 1, 8 and 64 in
 * flight and in pipelines of 16. It also reports the CPU time of all nodes per request. Systems that are not installed
 * are skipped, and the others alternate within each round. Linux only. Options:
 *
 *   --rounds=5 --ms=1000       of each client with each kind of load
 *   --mode=raft                three nodes of raft mode, and Redis with `appendfsync always`
 *   --beside=FOLDER            another build of dcache as well: a built clone, or an installed package
 *   --alone                    without the other systems
 *   --loads=1,8,64,16          some of them; 16: the pipelines
 */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Cluster, Redis } from 'ioredis';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { etcdVersion, EtcdCluster } from '../../src/bench/rivals/etcd.js';
import { memcachedVersion, startMemcached } from '../../src/bench/rivals/memcached.js';
import { redisVersion, startRedisServers } from '../../src/bench/rivals/redis.js';
import type { Contender } from '../../src/bench/rivals/rival.js';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import * as ownLibrary from '../../src/index.js';
import { startDcache } from './redis/systems.js';

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    ms: { type: 'string', default: '1000' },
    mode: { type: 'string', default: 'ecc' },
    alone: { type: 'boolean', default: false },
    beside: { type: 'string' },
    loads: { type: 'string', default: '1,8,64,16' },
  },
});
const MODE = flags.mode === 'raft' ? 'raft' : 'ecc';
const ON_DISK = ['--appendonly', 'yes', '--appendfsync', 'always'];
const KEYS = 10_000;
const VALUE = Buffer.alloc(100, 'v');
const PIPELINE = 16;
/** Until then nodes run code that is not compiled yet. */
const WARM_UP_MS = 3_000;

type Operation = 'set' | 'get';

/** A program's way to a system. */
interface Way {
  readonly name: string;
  readonly pids: readonly number[];
  /** Resolves when all are answered. More than one key: in a pipeline. */
  readonly set: (keys: readonly string[]) => Promise<unknown>;
  readonly get: (keys: readonly string[]) => Promise<unknown>;
  readonly close: () => Promise<unknown>;
}

interface Load {
  readonly name: string;
  readonly lanes: number;
  readonly depth: number;
}

const LOADS: readonly Load[] = [
  { name: '1 in flight', lanes: 1, depth: 1 },
  { name: '8 in flight', lanes: 8, depth: 1 },
  { name: '64 in flight', lanes: 64, depth: 1 },
  { name: `pipelines of ${PIPELINE}`, lanes: 1, depth: PIPELINE },
].filter(({ lanes, depth }) => flags.loads.split(',').includes(String(lanes * depth)));

interface Lap {
  readonly perSecond: number;
  /** Of all nodes, for each request. */
  readonly cpuMicros: number;
}

const drawKeys = (count: number): string[] =>
  Array.from({ length: count }, () => `key:${Math.floor(Math.random() * KEYS)}`);

async function run(way: Way, operation: Operation, { lanes, depth }: Load, ms: number): Promise<Lap> {
  const [startedAtMs, cpuBefore] = [performance.now(), cpuSecondsOf(way.pids)];
  let done = 0;
  const lane = async (): Promise<void> => {
    while (performance.now() - startedAtMs < ms) {
      await way[operation](drawKeys(depth));
      done += depth;
    }
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  const seconds = (performance.now() - startedAtMs) / 1000;
  return { perSecond: done / seconds, cpuMicros: ((cpuSecondsOf(way.pids) - cpuBefore) / done) * 1e6 };
}

/** @param replicas that each set waits for */
function byRedisClient(name: string, pids: readonly number[], client: Redis | Cluster, replicas = 0): Way {
  client.on('error', () => undefined); // requests reject
  const all = async (operation: Operation, keys: readonly string[]): Promise<void> => {
    const pipeline = client.pipeline();
    for (const key of keys) void (operation === 'set' ? pipeline.set(key, VALUE) : pipeline.getBuffer(key));
    if (operation === 'set' && replicas > 0) void pipeline.call('WAIT', replicas, 0);
    for (const [error] of (await pipeline.exec()) ?? []) if (error) throw error;
  };
  return {
    name,
    pids,
    set: (keys) =>
      keys.length === 1 && replicas === 0 ? client.set(keys[0] ?? '', VALUE) : spread(client, keys, 'set', all),
    get: (keys) => (keys.length === 1 ? client.getBuffer(keys[0] ?? '') : spread(client, keys, 'get', all)),
    close: () => Promise.resolve(client.disconnect()),
  };
}

/** A pipeline of a cluster's client has to stay on one node; programs send single requests at once instead, and the client puts them together. */
function spread(
  client: Redis | Cluster,
  keys: readonly string[],
  operation: Operation,
  all: (operation: Operation, keys: readonly string[]) => Promise<void>,
): Promise<unknown> {
  if (client instanceof Redis) return all(operation, keys);
  return Promise.all(keys.map((key) => (operation === 'set' ? client.set(key, VALUE) : client.getBuffer(key))));
}

function byContender(contender: Contender): Way {
  const each = (work: (key: Buffer) => Promise<unknown>) => (keys: readonly string[]) =>
    Promise.all(keys.map((key) => work(Buffer.from(key))));
  return {
    name: contender.name,
    pids: contender.pids,
    set: each((key) => contender.set(key, VALUE)),
    get: each((key) => contender.get(key)),
    close: () => contender.close(),
  };
}

/** @param folder of another build, whose library is taken as well */
async function openDcache(name: string, opened: (() => Promise<unknown>)[], folder?: string): Promise<Way[]> {
  const dcache = await startDcache(MODE, undefined, folder && resolve(folder, 'bin/dcache'));
  const { bufferCodec, DcacheClient } = folder
    ? ((await import(pathToFileURL(resolve(folder, 'dist/index.js')).href)) as typeof ownLibrary)
    : ownLibrary;
  opened.push(() => dcache.stop());
  const { cluster, pids } = dcache;
  const library = new DcacheClient({ endpoints: cluster.endpoints, codec: bufferCodec });
  const each = (work: (key: string) => Promise<unknown>) => (keys: readonly string[]) => Promise.all(keys.map(work));
  const clusterPort = Number(cluster.planOf('n1').redisCluster.split(':')[1]);
  return [
    {
      name: `${name}, its library`,
      pids,
      set: each((key) => library.set(key, VALUE)),
      get: each((key) => library.get(key)),
      close: () => library.close(),
    },
    byRedisClient(`${name}, ioredis`, pids, new Redis(dcache.doors[0]?.port ?? 0)),
    byRedisClient(`${name}, ioredis Cluster`, pids, new Cluster([{ host: '127.0.0.1', port: clusterPort }])),
  ];
}

/** All that are installed; `opened` has what is to be closed, whatever happens. */
async function open(signal: AbortSignal, opened: (() => Promise<unknown>)[]): Promise<Way[]> {
  const ways = await openDcache('dcache', opened);
  if (flags.beside !== undefined) ways.push(...(await openDcache('other build', opened, flags.beside)));
  if (!flags.alone) ways.push(...(await openRivals(signal, opened)));
  opened.unshift(...ways.map((way) => () => way.close()));
  return ways;
}

async function openRivals(signal: AbortSignal, opened: (() => Promise<unknown>)[]): Promise<Way[]> {
  const ways: Way[] = [];
  if (redisVersion() !== undefined) {
    for (const replicas of [0, 1]) {
      const servers = await startRedisServers(replicas, signal, undefined, MODE === 'raft' ? ON_DISK : []);
      opened.push(() => servers.stop());
      const name = replicas === 0 ? 'Redis, ioredis' : 'Redis with WAIT 1, ioredis';
      ways.push(byRedisClient(name, servers.pids, new Redis(servers.ports[0] ?? 0), replicas));
    }
  }
  if (MODE === 'ecc' && memcachedVersion() !== undefined) ways.push(byContender(await startMemcached(signal)));
  if (etcdVersion() !== undefined) ways.push(byContender(await EtcdCluster.start(3, signal)));
  return ways;
}

function table(operation: Operation, ways: readonly Way[], laps: ReadonlyMap<string, readonly Lap[]>): string {
  const cell = (way: Way, load: Load): string => {
    const all = laps.get(nameOf(way, operation, load)) ?? [];
    const perSecond = Math.round(median(all.map((lap) => lap.perSecond)));
    const cpuMicros = median(all.map((lap) => lap.cpuMicros));
    return `${perSecond.toLocaleString('en-US')} (${cpuMicros.toFixed(cpuMicros < 10 ? 1 : 0)})`;
  };
  const rows = [
    [`A ${operation}`, ...LOADS.map(({ name }) => name)],
    ['---', ...LOADS.map(() => '---')],
    ...ways.map((way) => [way.name, ...LOADS.map((load) => cell(way, load))]),
  ];
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

const nameOf = (way: Way, operation: Operation, load: Load): string => `${way.name} ${operation} ${load.name}`;

async function measure(signal: AbortSignal, rounds: number, ms: number): Promise<string> {
  const opened: (() => Promise<unknown>)[] = [];
  try {
    const ways = await open(signal, opened);
    const keys = Array.from({ length: KEYS }, (_, i) => `key:${i}`);
    for (const way of ways) {
      process.stderr.write(`warming up ${way.name}\n`);
      for (let from = 0; from < KEYS; from += 100) await way.set(keys.slice(from, from + 100));
      const warmUpMs = /^(dcache|other build)/.test(way.name) ? WARM_UP_MS : WARM_UP_MS / 10;
      for (const lanes of [16, 1]) {
        await run(way, 'set', { name: '', lanes, depth: 1 }, warmUpMs);
        await run(way, 'get', { name: '', lanes, depth: 1 }, warmUpMs / 3);
      }
    }
    const laps = new Map<string, Lap[]>();
    for (let round = 1; round <= rounds; round++) {
      process.stderr.write(`round ${round} of ${rounds}\n`);
      for (const operation of ['set', 'get'] as const) {
        for (const load of LOADS) {
          for (const way of ways) {
            signal.throwIfAborted();
            const name = nameOf(way, operation, load);
            laps.set(name, [...(laps.get(name) ?? []), await run(way, operation, load, ms)]);
          }
        }
      }
    }
    return (['set', 'get'] as const).map((operation) => table(operation, ways, laps)).join('\n\n');
  } finally {
    for (const close of opened) await close();
  }
}

const [rounds, ms] = [Number(flags.rounds), Number(flags.ms)];
if (!(Number.isInteger(rounds) && rounds > 0 && ms > 0)) throw new RangeError('--rounds and --ms are numbers from 1');
const tables = await untilStopped((signal) => measure(signal, rounds, ms));
const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
const versions = [redisVersion(), memcachedVersion(), etcdVersion()].flatMap((version) => version?.slice(0, 40) ?? []);
process.stdout.write(`
${tables}

Requests a second of one program on one connection, and processor time of all nodes for each in µs: medians of ${rounds} rounds of ${ms} ms.
dcache: three nodes, ${MODE === 'ecc' ? 'RS(2,1)' : 'raft mode'}. ${cpus} x ${cpuModel} for systems and program, load ${loadAverage.toFixed(1)}, Node ${node}; ${versions.join('; ')}.
`);
process.exit();
