/**
 * `npm run bench -- turns` measures a node's longest event-loop iteration during bulk operations, and how long other
 * clients wait meanwhile. A node that misses its heartbeats is removed from its groups. Linux only. Options:
 *
 *   --mode=ecc|raft  --nodes=3  --keys=300000
 *   --clients=1      that set and get a key meanwhile
 *   --pause-ms=5     of each of them between two requests; with 0 they show what the nodes can take
 *   --only=PATTERN   trials whose names match
 */
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { Redis } from 'ioredis';
import { parseAddress } from '../../src/base/address.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags } from './shared/command-line.js';

const options = parseFlags({ mode: 'ecc', nodes: '3', clients: '1', 'pause-ms': '5', keys: '300000', only: '' });
const KEYS = Number(options.keys);
const MIB = 1024 * 1024;
const VALUE = 'v'.repeat(100);
const CONCURRENCY = 1_000;

const mode = options.mode === 'raft' ? 'raft' : 'ecc';
const nodes = Number(options.nodes);
const code = nodes === 3 ? { k: 2, m: 1 } : { k: 3, m: 2 };
const cluster = new BenchCluster({ mode, nodes, ...(mode === 'ecc' ? { code } : {}) });
const turns = join(cluster.folder, 'turns');
cluster.environmentOf = () => ({
  TURNS: turns,
  NODE_OPTIONS: `--require ${join(process.cwd(), 'test/benchmarks/turns/watch-turns.cjs')}`,
});

const redisOf = (id: string): { host: string; port: number } =>
  parseAddress(cluster.planOf(id).redis) ?? { host: '', port: 0 };

function clientOf(id: string): Redis {
  const { host, port } = redisOf(id);
  const client = new Redis(port, host, { maxRetriesPerRequest: 0 });
  client.on('error', () => undefined); // The requests report their own failures.
  return client;
}

/** Sends this many commands at a time, in order. */
async function each(count: number, step: number, act: (at: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += step * CONCURRENCY) {
    const starts = Array.from(
      { length: Math.min(CONCURRENCY, Math.ceil((count - from) / step)) },
      (_, i) => from + i * step,
    );
    await Promise.all(starts.map(act));
  }
}

const untilEmpty = async (redis: Redis): Promise<void> => {
  while ((await redis.dbsize()) > 10_000) await new Promise((resolve) => setTimeout(resolve, 50));
};

const ELEMENTS = Math.min(KEYS, 500_000);
const MANY_KEYS = Array.from({ length: 100_000 }, (_, i) => `key:${i}`);
const [KEY, OTHER] = ['{c}', '{c}other'];
const numbers = (from: number): number[] => Array.from({ length: 500 }, (_, i) => from + i);
const memberOf = (number: number): string => `member:${number}`;

/** @param adds Returns the command that adds 500 elements, starting at a number. */
function collection(adds: (at: number) => [string, ...string[]]): (redis: Redis) => Promise<void> {
  return async (redis) => {
    for (let at = 0; at < ELEMENTS; at += 500) await redis.call(...adds(at));
  };
}

/** Creates the data for a trial. */
const CONTENTS = {
  nothing: () => Promise.resolve(),
  keys: (redis: Redis): Promise<unknown> => each(KEYS, 1, (i) => redis.call('SET', `key:${i}`, VALUE)),
  'keys that end soon': (redis: Redis): Promise<unknown> => {
    const count = Math.min(KEYS, 500_000);
    // This allows for the time to set them on a slow machine.
    const expiresAt = String(Date.now() + 10_000 + count / 10);
    return each(count, 1, (i) => redis.call('SET', `key:${i}`, VALUE, 'PXAT', expiresAt));
  },
  'a hash': (redis: Redis): Promise<unknown> =>
    each(Math.min(KEYS, 500_000), 500, (at) =>
      redis.hset('hash', Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`f${at + i}`, VALUE]))),
    ),
  'a set': collection((at) => ['SADD', KEY, ...numbers(at).map(memberOf)]),
  'a sorted set': collection((at) => ['ZADD', KEY, ...numbers(at).flatMap((n) => [`${n}`, memberOf(n)])]),
  'a list': collection((at) => ['RPUSH', KEY, ...numbers(at).map(memberOf)]),
  'a stream': (redis: Redis): Promise<unknown> =>
    each(ELEMENTS, 1, (n) => redis.call('XADD', KEY, `1-${n + 1}`, 'member', memberOf(n))),
  'a large value': (redis: Redis): Promise<unknown> => redis.set('large', Buffer.alloc(60 * MIB, 7)),
};

interface Trial {
  readonly name: string;
  readonly on: keyof typeof CONTENTS;
  readonly act: (redis: Redis) => Promise<unknown>;
  /** Whether the trial removes that data. */
  readonly removesData?: true;
}

function commandsOn(on: Trial['on'], commands: readonly string[]): Trial[] {
  return commands.map((command) => {
    const [name = '', ...args] = command.split(' ');
    return { name: `${name} of ${on}`, on, act: (redis) => redis.callBuffer(name, args) };
  });
}

const TRIALS: readonly Trial[] = [
  { name: 'nothing', on: 'keys', act: () => new Promise((resolve) => setTimeout(resolve, 10_000)) },
  { name: 'KEYS *', on: 'keys', act: (redis) => redis.keys('*') },
  { name: 'MGET of 100,000 keys', on: 'keys', act: (redis) => redis.mget(MANY_KEYS) },
  {
    name: 'MULTI of 100,000 sets',
    on: 'keys',
    act: (redis) => redis.multi(MANY_KEYS.map((key) => ['set', key, VALUE])).exec(),
  },
  { name: 'MSET of 100,000 keys', on: 'keys', act: (redis) => redis.mset(MANY_KEYS.flatMap((key) => [key, VALUE])) },
  { name: 'EXISTS of 100,000 keys', on: 'keys', act: (redis) => redis.exists(MANY_KEYS) },
  {
    name: 'PING, 100,000 in a pipeline',
    on: 'keys',
    act: (redis) => redis.pipeline(MANY_KEYS.map(() => ['ping'])).exec(),
  },
  { name: 'FLUSHALL', on: 'keys', act: (redis) => redis.flushall(), removesData: true },
  { name: 'keys that expire in one second', on: 'keys that end soon', act: untilEmpty, removesData: true },
  { name: 'DUMP of a hash', on: 'a hash', act: (redis) => redis.dumpBuffer('hash') },
  { name: 'HGETALL', on: 'a hash', act: (redis) => redis.hgetallBuffer('hash') },
  { name: 'DEL of a hash', on: 'a hash', act: (redis) => redis.del('hash'), removesData: true },
  {
    name: 'ZADD of 500 members, 200 in a pipeline',
    on: 'nothing',
    act: (redis) =>
      each(100_000, 500, (at) => redis.call('ZADD', KEY, ...numbers(at).flatMap((n) => [`${n}`, memberOf(n)]))),
    removesData: true,
  },
  ...commandsOn('a set', [`SMEMBERS ${KEY}`, `SUNIONSTORE ${OTHER} ${KEY}`, `SRANDMEMBER ${KEY} 100000`]),
  ...commandsOn('a sorted set', [`ZRANGE ${KEY} 0 -1`, `DUMP ${KEY}`, `ZUNIONSTORE ${OTHER} 1 ${KEY}`]),
  ...commandsOn('a sorted set', [`ZREMRANGEBYSCORE ${KEY} 5 +inf`]),
  ...commandsOn('a list', [`LRANGE ${KEY} 0 -1`, `LPOS ${KEY} none`, `SORT ${KEY} ALPHA`, `LREM ${KEY} 0 none`]),
  ...commandsOn('a list', [`LINSERT ${KEY} BEFORE none new`, `COPY ${KEY} ${OTHER}`, `LTRIM ${KEY} 0 9`]),
  ...commandsOn('a stream', [`XRANGE ${KEY} - +`, `XTRIM ${KEY} MAXLEN 10`]),
  { name: 'SET of 60 MiB', on: 'nothing', act: CONTENTS['a large value'], removesData: true },
  { name: 'DUMP of 60 MiB', on: 'a large value', act: (redis) => redis.dumpBuffer('large') },
  { name: 'GET of 60 MiB', on: 'a large value', act: (redis) => redis.getBuffer('large') },
  {
    name: 'DUMP and RESTORE of 60 MiB',
    on: 'a large value',
    act: async (redis) => redis.restore('copy', 0, await redis.dumpBuffer('large'), 'REPLACE'),
  },
  { name: 'APPEND to 60 MiB', on: 'a large value', act: (redis) => redis.append('large', 'x') },
  { name: 'SETRANGE in 60 MiB', on: 'a large value', act: (redis) => redis.setrange('large', 5, 'x') },
  ...commandsOn('a large value', ['GETRANGE large 0 10', 'GETEX large PERSIST']),
  {
    name: 'GETSET of 60 MiB',
    on: 'a large value',
    act: (redis) => redis.getsetBuffer('large', 'x'),
    removesData: true,
  },
];

/** What the other clients observed during the work. */
interface Observed {
  readonly longestMs: number;
  readonly failed: number;
  readonly perSecond: number;
}

const reported: Record<string, Record<string, number | string>> = {};
try {
  await cluster.startAll({ compression: 'off' });
  const redis = clientOf('n1');
  const others = new Worker(join(process.cwd(), 'test/benchmarks/turns/other-clients.mjs'), {
    workerData: Array.from({ length: Number(options.clients) }, (_, i) => redisOf(`n${1 + ((i + 2) % nodes)}`)),
  });
  let there = '';
  for (const { name, on, act, removesData } of TRIALS.filter(({ name }) => new RegExp(options.only).test(name))) {
    if (there !== on) {
      await redis.flushall();
      await CONTENTS[on](redis);
    }
    there = removesData === true ? '' : on;
    await new Promise((resolve) => setTimeout(resolve, 3_000)); // background work after the writes
    rmSync(turns, { force: true });
    const epochs = async (): Promise<string> =>
      JSON.stringify((await cluster.status('n1'))?.map?.groups.map(({ epoch }) => epoch));
    const before = await epochs();
    others.postMessage({ pauseMs: Number(options['pause-ms']) });
    const startedAtMs = performance.now();
    const error = await act(redis).then(
      () => '',
      (failure: unknown) => String(failure).slice(0, 60),
    );
    const tookMs = Math.round(performance.now() - startedAtMs);
    // Its records are freed lazily afterwards.
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    const lines = existsSync(turns) ? readFileSync(turns, 'utf8').trim().split('\n') : [];
    const longest = Math.max(0, ...lines.map((line) => Number(line.split(' ')[1])));
    others.postMessage('end');
    const [{ longestMs, failed, perSecond }] = (await once(others, 'message')) as [Observed];
    const changed = before === (await epochs()) ? '' : 'groups changed';
    reported[name] = {
      'answer ms': tookMs,
      'longest turn ms': longest,
      'others wait ms': longestMs,
      'they ask a second': perSecond,
      failed,
      note: error || changed,
    };
    console.log(name, JSON.stringify(reported[name]));
  }
  redis.disconnect();
  await others.terminate();
} finally {
  await cluster.stop();
}
console.table(reported);
console.log(`${KEYS} keys, ${options.clients} clients, ${nodes} nodes in ${mode} mode, ${MACHINE_LINE}`);
