/**
 * `npm run bench -- sizes` compares the cost of large values on five default ecc nodes and on Valkey 9 with two replicas,
 * by the CPU time of all servers and the bytes on the loopback interface, which include those of the clients. Sixteen
 * clients read or overwrite their own keys, and check every reply. It needs Linux.
 *
 *   --values=16,128,2048,128:text   mean sizes in KiB; values are random bytes, or this project's source text
 *   --through=plain,cluster,client  ioredis at one plain port, ioredis at the cluster ports, or the Node.js client
 *   --mib=250                       the size of all values
 *   --warm-up=15                    seconds before the rounds of each row
 *   --rounds=3 --seconds=2          the systems take turns
 *   --valkey=valkey-server          the program, by default $VALKEY_9_SERVER
 *   --program=PATH                  the `bin/dcache` of another build
 */
import { randomBytes, randomInt } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { Cluster, Redis } from 'ioredis';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { startRedis } from './redis/systems.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { loopbackBytes, statusBytes } from './shared/bystander.js';
import { MACHINE_LINE, parseFlags, positive, refuse } from './shared/command-line.js';

const CLIENTS = 16;
const MIB = 1024 ** 2;
const MAX_KIB = 8 * 1024;

interface Connection {
  get(key: string): Promise<Uint8Array | null | undefined>;
  set(key: string, value: Buffer): Promise<unknown>;
  close(): unknown;
}

function overRedis(redis: Redis | Cluster): Connection {
  return {
    get: (key) => redis.getBuffer(key),
    set: (key, value) => redis.set(key, value),
    close: () => redis.disconnect(),
  };
}

const ROUTES: Readonly<Record<string, (cluster: BenchCluster) => Connection>> = {
  plain: (cluster) => overRedis(new Redis(cluster.planOf('n1').redis)),
  cluster: (cluster) => overRedis(new Cluster([cluster.planOf('n1').redisCluster])),
  client: (cluster) => cluster.connect(),
};

const flags = parseFlags({
  values: '16,128,2048,128:text',
  through: Object.keys(ROUTES).join(','),
  mib: '250',
  'warm-up': '15',
  rounds: '3',
  seconds: '2',
  valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
  program: undefined,
});
const [mib, warmUp] = [positive('mib', flags.mib), positive('warm-up', flags['warm-up'])];
const [rounds, seconds] = [positive('rounds', flags.rounds), positive('seconds', flags.seconds)];
const routes = flags.through
  .split(',')
  .map((name) => ({ name, connect: ROUTES[name] ?? refuse(`--through takes ${Object.keys(ROUTES).join(', ')}`) }));
const shapes = flags.values.split(',').map((text) => {
  const kib = positive('values', text.replace(/:text$/, ''));
  return kib <= MAX_KIB ? { kib, isText: text.endsWith(':text') } : refuse(`--values takes at most ${MAX_KIB} KiB`);
});
if (versionOf(flags.valkey) === undefined) refuse(`${flags.valkey} cannot be run; name Valkey 9 with --valkey`);

function sourceText(): Buffer {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'));
  return Buffer.alloc(16 * MIB, Buffer.concat(files.map((file) => readFileSync(`src/${file}`))));
}

/** What one request costs. */
interface Cost {
  readonly cpuUs: number;
  readonly networkKib: number;
}

function medianCost(costs: readonly Cost[]): Cost {
  return {
    cpuUs: median(costs.map(({ cpuUs }) => cpuUs)),
    networkKib: median(costs.map(({ networkKib }) => networkKib)),
  };
}

class Driver {
  private readonly pids: readonly number[];
  private readonly nextValue: () => Buffer;
  private readonly stored: Buffer[] = [];
  private connections: readonly Connection[] = [];

  constructor(pids: readonly number[], nextValue: () => Buffer) {
    this.pids = pids;
    this.nextValue = nextValue;
  }

  get peakMib(): number {
    return this.pids.reduce((sum, pid) => sum + statusBytes(pid, 'VmHWM'), 0) / MIB;
  }

  /** Replaces the connections, or only closes them. */
  async use(connect?: () => Connection): Promise<void> {
    for (const connection of this.connections) await connection.close();
    this.connections = connect === undefined ? [] : Array.from({ length: CLIENTS }, connect);
  }

  /** Writes each key, and then overwrites as many, so that cleaning has begun. */
  async fill(keysEach: number): Promise<void> {
    const fillOwn = async (client: number): Promise<void> => {
      for (let i = 0; i < 2 * keysEach; i++)
        await this.set(client + CLIENTS * (i < keysEach ? i : randomInt(keysEach)));
    };
    await Promise.all(this.connections.map((_, client) => fillOwn(client)));
  }

  async run(request: 'get' | 'set', duration: number): Promise<Cost> {
    const [before, endMs] = [cpuSecondsOf(this.pids), performance.now() + 1_000 * duration];
    const bytesBefore = loopbackBytes();
    let requests = 0;
    await runLanes({ lanes: CLIENTS, until: (sent) => sent > 0 && performance.now() >= endMs }, (client) => {
      requests++;
      return this[request](client + CLIENTS * randomInt(this.stored.length / CLIENTS));
    });
    return {
      cpuUs: (1e6 * (cpuSecondsOf(this.pids) - before)) / requests,
      networkKib: (loopbackBytes() - bytesBefore) / 1024 / requests,
    };
  }

  private async set(key: number): Promise<void> {
    await this.connections[key % CLIENTS]!.set(`key:${key}`, (this.stored[key] = this.nextValue()));
  }

  async get(key: number): Promise<void> {
    const value = await this.connections[key % CLIENTS]!.get(`key:${key}`);
    if (!this.stored[key]!.equals(value ?? Buffer.of())) throw new Error(`key:${key} has a wrong value`);
  }
}

async function compare(title: string, ours: Driver, theirs: Driver): Promise<void> {
  for (const request of ['set', 'get'] as const) {
    await ours.run(request, warmUp);
    const samples: (readonly [Cost, Cost])[] = [];
    // Valkey answers more requests in a quarter of the time.
    while (samples.length < rounds)
      samples.push([await ours.run(request, seconds), await theirs.run(request, seconds / 4)]);
    const [own, rival] = [medianCost(samples.map(([first]) => first)), medianCost(samples.map(([, second]) => second))];
    const figures = [own.cpuUs, rival.cpuUs, own.cpuUs / rival.cpuUs, ours.peakMib, theirs.peakMib].map(Math.round);
    const network = [own, rival].map(({ networkKib }) => networkKib.toFixed(1));
    console.log(`| ${[title, request.toUpperCase(), ...figures, ...network].join(' | ')} |`);
  }
}

async function measure(cluster: BenchCluster, { kib, isText }: (typeof shapes)[number]): Promise<void> {
  const source = isText ? sourceText() : randomBytes(64 * MIB);
  // Sizes vary by a quarter, so that no threshold decides the result.
  const nextValue = (): Buffer => {
    const length = Math.ceil(kib * randomInt(768, 1_280));
    return source.subarray(randomInt(source.length - length)).subarray(0, length);
  };
  const unlimited = ['--client-output-buffer-limit', 'replica 0 0 0'];
  const valkey = await startRedis(flags.valkey, 2, new AbortController().signal, undefined, unlimited);
  const [ours, theirs] = [new Driver(cluster.pids, nextValue), new Driver(valkey.pids, nextValue)];
  try {
    await theirs.use(() => overRedis(new Redis(valkey.endpoints[0]?.port ?? 0, '127.0.0.1')));
    for (const [i, { name, connect }] of routes.entries()) {
      await ours.use(() => connect(cluster));
      if (i === 0) for (const driver of [ours, theirs]) await driver.fill(Math.ceil((1024 * mib) / kib / CLIENTS));
      await compare(`${kib} KiB${isText ? ' of text' : ''} | ${name}`, ours, theirs);
    }
  } finally {
    await Promise.all([ours.use(), theirs.use()]);
    await valkey.stop();
  }
}

console.log(
  '| Value | Through | Request | dcache, µs | Valkey, µs | Ratio | Peak MiB | Valkey | Network KiB | Valkey |',
);
console.log(`${'| --- '.repeat(10)}|`);
for (const shape of shapes) {
  const cluster = await BenchCluster.start({ ...eccShape(RS_3_2), program: flags.program });
  await measure(cluster, shape).finally(() => cluster.stop());
}
console.log(MACHINE_LINE);
