/**
 * Records the health reports of busy and of sick clusters, for test/core/cluster/health/recordings.test.ts.
 *
 *     npm run bench -- health-reports [SCENARIO...]
 *
 * Each scenario starts five nodes, and leaves their logs and SCENARIO.jsonl in .dcache/health-reports/. The expected
 * verdict comes from the injected fault, never from the cluster. The exit code is 1 if a replay differs from it.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual, promisify } from 'node:util';
import type { Mode } from '../../src/base/ids.js';
import { Prng } from '../../src/base/prng.js';
import { LinkProxies } from '../../src/bench/cluster/link-proxies.js';
import { NodeProcess } from '../../src/bench/cluster/node-process.js';
import { describeShape, resolveShape } from '../../src/bench/cluster/shape.js';
import { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import type { Cause } from '../../src/core/cluster/health/node-health.js';
import { FLOOD_CLIENTS, FLOODS, type LooseCall } from '../nemesis/combined/floods.js';
import { describeFault, type FloodCommand, type GrayFault } from '../nemesis/faults.js';
import { type GrayFaultDeps, runGrayFault } from '../nemesis/gray-faults.js';
import { HangingDisks } from '../support/hanging-disk.js';
import { parseRecording, recordingFromLogs, replay } from '../support/health-recording.js';
import { RedisSocket, request } from '../support/redis-socket.js';

const LENGTH_MS = 12_000;
const TARGET = 'n3';
const SPINNERS_PER_CORE = 4;
const WRITES = Array.from({ length: 16 }, (_, i): LooseCall => [['SET', `key:${i}`, 'x'.repeat(100)], 'OK']);

interface Scenario {
  readonly description: string;
  readonly mode?: Mode;
  /** Why TARGET must be excluded. It is undefined if no node is sick. */
  readonly cause?: Cause;
  readonly run: (deps: GrayFaultDeps, folder: string) => Promise<unknown>;
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'busy-scripts': flooded('EVAL', 'ecc'),
  'busy-unions': flooded('ZUNIONSTORE', 'ecc'),
  'busy-raft': flooded('ZADD', 'raft'),
  'busy-cpu-shortage': {
    description: `${SPINNERS_PER_CORE} other processes spin on each core during a flood of SRANDMEMBER`,
    run: ({ cluster }, folder) => whileSpinning(folder, () => flood(cluster, 'SRANDMEMBER', LENGTH_MS)),
  },
  'busy-joining': {
    description: `${TARGET} is removed and added again during a flood of ZADD`,
    mode: 'raft',
    run: ({ cluster }) => Promise.all([flood(cluster, 'ZADD', 1.5 * LENGTH_MS), rejoin(cluster)]),
  },
  'sick-starved': sick('starve', 300, 'cpu'),
  'sick-delay': sick('delay', 50, 'network'),
  'sick-loss': sick('loss', 20, 'network'),
  'sick-disk': { ...sick('slow-disk', 200, 'disk'), mode: 'raft' },
};

function flooded(command: FloodCommand, mode: Mode): Scenario {
  return { description: `a flood of ${command}`, mode, run: ({ cluster }) => flood(cluster, command, LENGTH_MS) };
}

function sick(kind: GrayFault['kind'], level: number, cause: Cause): Scenario {
  const fault = { kind, level, node: TARGET, ms: LENGTH_MS };
  return {
    description: describeFault(fault),
    cause,
    run: (deps) => Promise.all([runGrayFault(fault, deps, new Prng(1)), send(deps.cluster, WRITES, LENGTH_MS, 50)]),
  };
}

/** Sends the pipeline to n1 at least once, and repeats it for `ms`. */
async function send(cluster: SpawnedCluster, calls: readonly LooseCall[], ms: number, thinkMs = 0): Promise<void> {
  const untilMs = performance.now() + ms;
  const bytes = Buffer.concat(calls.map(([words]) => request(...words.map(String))));
  const socket = await RedisSocket.open(cluster.redisEndpoints[0] ?? '');
  try {
    do {
      socket.send(bytes);
      for (let left = calls.length; left > 0; left--) await socket.reply();
      await pause(thinkMs);
    } while (performance.now() < untilMs);
  } finally {
    socket.close();
  }
}

async function flood(cluster: SpawnedCluster, command: FloodCommand, ms: number): Promise<void> {
  const { setUp, pipeline } = FLOODS[command];
  await send(cluster, setUp, 0);
  // A node that is wrongly excluded closes its connections, and that recording is the most useful one.
  await Promise.allSettled(Array.from({ length: FLOOD_CLIENTS }, () => send(cluster, pipeline, ms)));
}

async function whileSpinning(folder: string, work: () => Promise<void>): Promise<void> {
  const spinners = Array.from(
    { length: SPINNERS_PER_CORE * availableParallelism() },
    () => new NodeProcess('spinner', ['sh', '-c', 'while kill -0 $PPID; do :; done'], join(folder, 'spinners.log')),
  );
  // A starved cluster may take minutes to finish its work.
  await Promise.race([work(), pause(2 * LENGTH_MS, undefined, { ref: false })]).finally(() =>
    Promise.all(spinners.map((spinner) => spinner.kill())),
  );
}

async function rejoin(cluster: SpawnedCluster): Promise<void> {
  const change = (verb: string): Promise<unknown> =>
    promisify(execFile)('bin/dcache', ['cluster', verb, TARGET, '--endpoints', cluster.endpoints[0] ?? '']);
  await change('remove');
  await cluster.processOf(TARGET).kill();
  rmSync(cluster.dataDirOf(TARGET), { recursive: true });
  await change('add');
  cluster.startNode(TARGET);
  await cluster.untilFullyRedundant(5 * LENGTH_MS);
}

async function record(name: string, { description, mode = 'ecc', cause, run }: Scenario): Promise<void> {
  const folder = resolve('.dcache/health-reports', name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const shape = resolveShape({ mode, nodes: 5 });
  const disks = cause === 'disk' ? new HangingDisks(folder) : undefined;
  const cluster = await SpawnedCluster.start(shape, {
    network: cause === 'network' ? new LinkProxies() : undefined,
    environmentOf: (nodeId) => disks?.environmentOf(nodeId) ?? {},
    logDir: folder,
    logLevel: 'debug',
  });
  await run({ cluster, disks }, folder).finally(() => cluster.stop());
  const sickNode = cause && { suspects: { [TARGET]: cause }, excluded: [TARGET] };
  const recording = recordingFromLogs(folder, `${describeShape(shape)}: ${description}`, sickNode);
  writeFileSync(`${folder}.jsonl`, recording);
  const { rounds, expected } = parseRecording(recording);
  const verdict = replay(rounds);
  const isRight = isDeepStrictEqual(verdict, expected);
  console.log(`${folder}.jsonl: ${rounds.length} rounds, ${isRight ? 'right' : 'WRONG'}: ${JSON.stringify(verdict)}`);
  if (!isRight) process.exitCode = 1;
}

const names = process.argv.slice(2);
if (names.some((name) => !Object.hasOwn(SCENARIOS, name))) {
  console.error(`The scenarios are ${Object.keys(SCENARIOS).join(', ')}.`);
  process.exit(2);
}
for (const [name, scenario] of Object.entries(SCENARIOS))
  if (names.length === 0 || names.includes(name)) await record(name, scenario);
