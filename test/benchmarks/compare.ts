/**
 * `npm run bench -- compare` measures SET and GET on three dcache nodes, Redis and Valkey. The last two run alone, and
 * with a replica that each SET waits for. Servers that are not installed are skipped. Linux only. Options:
 *
 *   --clients               client libraries on one connection instead of the load generator; adds memcached and etcd
 *   --loads=50x1,50x16      senders x pipeline depth; with --clients, 1x1,8x1,64x1,1x16
 *   --rounds=5 --ms=2000 --warm-up-ms=4000     for each system and load
 *   --keys=10000 --value-bytes=100
 *   --mode=raft             instead of ecc mode with RS(2,1); Redis and Valkey then use `appendfsync always`
 *   --tls                   all systems use TLS; not with --clients
 *   --valkey=PROGRAM        by default valkey-server from PATH
 *   --beside=FOLDER         adds another build of dcache: a built clone, or an installed package
 *   --alone                 leaves out the other servers
 *   --idle                  measures only the CPU time of idle nodes
 */
import { resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Cluster, Redis } from 'ioredis';
import { isMode } from '../../src/base/ids.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { measureRounds } from '../../src/bench/measure/rounds.js';
import { EtcdCluster, etcdVersion } from '../../src/bench/rivals/etcd.js';
import { memcachedVersion, startMemcached } from '../../src/bench/rivals/memcached.js';
import { type BenchSystem, versionOf } from '../../src/bench/rivals/rival.js';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { checkValueBytes } from '../../src/bench/workload/entries.js';
import type * as Library from '../../src/index.js';
import { TestCa } from '../support/certificates.js';
import { loadTables } from './compare/table.js';
import { clientTarget, generatorTarget, type Load, sendByIoredis, sendEach, type Target } from './compare/targets.js';
import { Generator, runBenchmark } from './redis/generator.js';
import { asClusterClients, startDcache, startRedis, type System } from './redis/systems.js';
import { parseFlags } from './shared/command-line.js';

const ON_DISK = ['--appendonly', 'yes', '--appendfsync', 'always'];
/** Code that runs a few times per second is compiled only after two minutes. */
const WARM_UP_MS = 120_000;
const IDLE_MS = 20_000;

type Flags = ReturnType<typeof readFlags>;
/** What must be stopped at the end, in reverse order. */
const cleanups: (() => unknown)[] = [];

function readFlags() {
  const values = parseFlags({
    clients: false,
    loads: undefined,
    rounds: '5',
    ms: '2000',
    'warm-up-ms': '4000',
    keys: '10000',
    'value-bytes': '100',
    mode: 'ecc',
    tls: false,
    valkey: 'valkey-server',
    beside: undefined,
    alone: false,
    idle: false,
  });
  const countOf = (flag: keyof typeof values, text = String(values[flag])): number => {
    if (/^[1-9]\d*$/.test(text)) return Number(text);
    throw new RangeError(`--${flag} has "${text}" where it needs an integer from 1`);
  };
  const { mode, clients, tls } = values;
  if (!isMode(mode)) throw new RangeError(`--mode is "${mode}"; it must be ecc or raft`);
  if (clients && tls) throw new RangeError('--tls cannot be combined with --clients');
  const loads = (values.loads ?? (clients ? '1x1,8x1,64x1,1x16' : '50x1,50x16')).split(',').flatMap((text): Load[] => {
    const [lanes = 1, depth = 1] = text.split('x').map((part) => countOf('loads', part));
    return (['set', 'get'] as const).map((operation) => ({ operation, lanes, depth }));
  });
  const plan = { loads, rounds: countOf('rounds'), roundMs: countOf('ms'), warmUpMs: countOf('warm-up-ms') };
  return { ...values, mode, plan, keys: countOf('keys'), valueBytes: checkValueBytes(countOf('value-bytes')) };
}

async function startTargets(flags: Flags, signal: AbortSignal): Promise<Target[]> {
  const { mode, clients, keys, valueBytes } = flags;
  const options = { keys, valueBytes, signal };
  const targets: Target[] = [];
  const generator = new Generator(fileURLToPath(import.meta.url));
  const authority = flags.tls ? await TestCa.make() : undefined;
  cleanups.push(
    () => authority?.remove(),
    () => generator.stop(),
  );
  const tls = await authority?.files('n1');

  const addSystem = (system: System, connect = (port: number): Redis | Cluster => new Redis(port)): void => {
    const { name, endpoints, pids, replicas } = system;
    cleanups.push(() => system.stop());
    if (clients) {
      const client = connect(endpoints[0]?.port ?? 0);
      cleanups.push(() => client.disconnect());
      targets.push(clientTarget(`${name}, ioredis`, sendByIoredis(client, replicas), pids, options));
    } else {
      targets.push(generatorTarget(generator, system, options));
    }
  };
  const addDcache = async (name: string, folder: string): Promise<void> => {
    const dcache = { ...(await startDcache(mode, tls, resolve(folder, 'bin/dcache'))), name };
    addSystem(dcache);
    if (tls !== undefined) return;
    addSystem(await asClusterClients(dcache, keys), (port) => new Cluster([{ host: '127.0.0.1', port }]));
    if (!clients) return;
    const library = (await import(pathToFileURL(resolve(folder, 'dist/index.js')).href)) as typeof Library;
    const client = new library.DcacheClient({ endpoints: dcache.cluster.endpoints, codec: library.bufferCodec });
    cleanups.push(() => client.close());
    targets.push(clientTarget(`${name}, Node.js client`, sendEach(client), dcache.pids, options));
  };
  const addContender = (contender: BenchSystem): void => {
    cleanups.push(() => contender.close());
    const send = sendEach({
      set: (key, value) => contender.set(Buffer.from(key), value),
      get: (key) => contender.get(Buffer.from(key)),
    });
    targets.push(clientTarget(contender.name, send, contender.pids, options));
  };

  await addDcache('dcache', '.');
  if (flags.beside !== undefined) await addDcache('other build', flags.beside);
  if (flags.alone) return targets;
  if (clients && mode === 'ecc' && memcachedVersion() !== undefined) addContender(await startMemcached(signal));
  if (clients && etcdVersion() !== undefined) addContender(await EtcdCluster.start(3, signal));
  // Valkey alone comes last, which makes it the reference.
  for (const program of ['redis-server', flags.valkey]) {
    if (versionOf(program) === undefined) {
      console.error(`${program} is skipped, because it cannot be run; see docs/internals/benchmarks.md`);
      continue;
    }
    for (const replicas of [1, 0])
      addSystem(await startRedis(program, replicas, signal, tls, mode === 'raft' ? ON_DISK : []));
  }
  return targets;
}

async function measureLoads(flags: Flags, signal: AbortSignal): Promise<string[]> {
  const { plan, mode, keys, valueBytes } = flags;
  const targets = await startTargets(flags, signal);
  for (const target of targets) {
    console.error(`filling ${target.name}`);
    await target.fill();
  }
  const scenarios = plan.loads.flatMap((load) => targets.map((target) => ({ target, load })));
  let turn = 0;
  const rows = await measureRounds(scenarios, plan, signal, ({ target, load }, round, ms) => {
    if (turn++ % scenarios.length === 0) console.error(round === 0 ? 'warming up' : `round ${round} of ${plan.rounds}`);
    return target.run(load, { seed: round, ms });
  });
  const rowsOf = (load: Load): typeof rows => rows.filter((row) => row.load === load);
  return [
    ...plan.loads.map((load) => `${loadTables(load, rowsOf(load))}\n`),
    `Medians of ${plan.rounds} rounds of ${plan.roundMs} ms; ${mode} mode, ${keys} keys, values of ${valueBytes} bytes.`,
    'The minimum and maximum are in brackets.',
    'Loads are senders x pipeline depth. Latency is per pipeline, and CPU time covers all processes of a system.',
  ];
}

async function measureIdle({ mode }: Flags, signal: AbortSignal): Promise<string[]> {
  const { cluster } = await startDcache(mode);
  cleanups.push(() => cluster.stop());
  await pause(WARM_UP_MS, undefined, { signal });
  const leader = await cluster.leader();
  const measureNode = async (id: string): Promise<string> => {
    const pids = [cluster.node(id).pid];
    const before = cpuSecondsOf(pids);
    await pause(IDLE_MS, undefined, { signal });
    const share = ((cpuSecondsOf(pids) - before) * 1000) / IDLE_MS;
    return `${id}, ${id === leader ? 'leader' : 'follower'}: ${(100 * share).toFixed(1)}% of a core`;
  };
  return Promise.all(cluster.founders.map(measureNode));
}

await runBenchmark(readFlags, (flags) =>
  untilStopped(async (signal) => {
    try {
      const lines = await (flags.idle ? measureIdle : measureLoads)(flags, signal);
      const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
      console.log(`\n${lines.join('\n')}\n${cpus} cores (${cpuModel}), load ${loadAverage.toFixed(1)}, Node ${node}.`);
    } catch (error) {
      signal.throwIfAborted(); // Ctrl-C also ends the nodes, whose errors are then not the cause.
      throw error;
    } finally {
      for (const cleanup of cleanups.toReversed()) await cleanup();
    }
  }),
);
