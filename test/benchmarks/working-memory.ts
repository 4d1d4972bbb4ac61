/**
 * `npm run bench -- working-memory [ecc|raft] [PATTERN] [CLIENTS]` has 200 clients send one large request each, at once,
 * to three new nodes per workload. It reports each node's peak resident memory, and the longest GET of an unrelated key.
 * It exits with 1 if a request fails, or if a node exceeds the size that docs/operations/sizing.md gives.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { PEAK_OVERHEAD_BYTES } from '../../src/node/memory/memory-limit.js';
import { startDcache } from './redis/systems.js';
import { statusBytes, probeDuring } from './shared/bystander.js';

const MIB = 1024 ** 2;
const MAX_MEMORY_MIB = 128;
const [mode = 'ecc', pattern = '^mixed', clients = '200'] = process.argv.slice(2);
const allowedMib = MAX_MEMORY_MIB + PEAK_OVERHEAD_BYTES / MIB;

type Words = readonly (string | number)[];

interface Workload {
  /** The commands that create what the requests read. */
  readonly setup?: () => Words[];
  /** @param own A prefix for the keys that a client writes. A few clients share one, so that all data fits. */
  readonly request: (own: string) => Words[];
  /** How long the client waits before it reads. */
  readonly stallMs?: number;
}

type Titled = Workload & { readonly title: string };

const times = <Item>(count: number, make: (i: number) => Item): Item[] =>
  Array.from({ length: count }, (_, i) => make(i));
const text = (bytes: number): string => 'v'.repeat(bytes);
const name = (i: number): string => `member:${String(i).padStart(31, '0')}`;
const fill = (command: string, key: string, count: number, element: (i: number) => Words): Words[] =>
  times(count / 500, (part) => [command, key, ...times(500, (i) => element(500 * part + i)).flat()]);

const strings = (): Words[] => times(5_000, (i) => ['SET', name(i), text(1_000)]);
const mget = (): Words[] => [['MGET', ...times(5_000, name)]];
const boards = times(3, (i) => `board:${i}`);
const bitmaps = times(30, (i) => `bitmap:${i}`);
const READ_JOBS = `local all = {} for i = 0, 199 do all[i + 1] = redis.call('HGETALL', 'job:' .. i) end return all`;

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'SET of 2 MB': { request: (own) => [['SET', `${own}:page`, text(2e6)]] },
  'EVAL that stores 2 MB': {
    request: (own) => [['EVAL', `return redis.call('SET', KEYS[1], ARGV[1])`, 1, `${own}:page`, text(2e6)]],
  },
  'MULTI with 5,000 SETs of 1 kB': {
    request: (own) => [['MULTI'], ...times(5_000, (i) => ['SET', i < 1 ? own : name(i), text(1_000)]), ['EXEC']],
  },
  'SADD of 50,000 members': {
    request: (own) => [['MULTI'], ['SADD', `${own}:set`, ...times(50_000, name)], ['DEL', `${own}:set`], ['EXEC']],
  },
  'GET of 2 MB': { setup: () => [['SET', 'page', text(2e6)]], request: () => [['GET', 'page']] },
  'MGET of 5,000 values of 1 kB': { setup: strings, request: mget },
  'MGET whose client stalls': { setup: strings, request: mget, stallMs: 5_000 },
  'SMEMBERS of 100,000': {
    setup: () => fill('SADD', 'set', 100_000, (i) => [name(i)]),
    request: () => [['SMEMBERS', 'set']],
  },
  'HGETALL of 50,000': {
    setup: () => fill('HSET', 'hash', 50_000, (i) => [name(i), i]),
    request: () => [['HGETALL', 'hash']],
  },
  'LRANGE of 10,000 elements of 200 B': {
    setup: () => fill('RPUSH', 'list', 10_000, () => [text(200)]),
    request: () => [['LRANGE', 'list', 0, -1]],
  },
  'EVAL that returns 200 hashes of 10 kB': {
    setup: () => times(200, (i) => ['HSET', `job:${i}`, 'data', text(10_000)]),
    request: (own) => [['EVAL', READ_JOBS, 1, own]],
  },
  'ZUNIONSTORE of 3 x 30,000': {
    setup: () => boards.flatMap((key) => fill('ZADD', key, 30_000, (i) => [i, `player:${i}`])),
    request: (own) => [['MULTI'], ['ZUNIONSTORE', `${own}:top`, 3, ...boards], ['DEL', `${own}:top`], ['EXEC']],
  },
  'BITOP of 30 x 1.25 MB': {
    setup: () => bitmaps.map((key) => ['SET', key, text(1.25e6)]),
    request: (own) => [['BITOP', 'OR', `${own}:page`, ...bitmaps]],
  },
};

function encode(commands: readonly Words[]): Buffer {
  const bulk = (word: string | number): string => `$${String(word).length}\r\n${word}\r\n`;
  return Buffer.from(
    [...commands, ['QUIT']].map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`).join(''),
  );
}

/** Returns the first error. Parsing the replies would delay the bystander, and no value contains a hyphen. */
async function send(port: number, bytes: Buffer, stallMs = 0): Promise<string | undefined> {
  const socket = connect(port, '127.0.0.1');
  let [error, tail]: [string | undefined, string] = [undefined, ''];
  try {
    await once(socket, 'connect');
    socket.on('error', () => undefined).write(bytes);
    await sleep(stallMs);
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      const at = chunk.indexOf('-');
      if (at >= 0) error ??= /^-[A-Z].*/.exec(chunk.toString('latin1', at, at + 120))?.[0];
      tail = (tail + chunk.subarray(-5).toString('latin1')).slice(-5);
    }
  } catch (failure) {
    return String(failure);
  }
  return error ?? (tail === '+OK\r\n' ? undefined : 'the connection was closed');
}

async function measure(title: string, workloads: readonly Titled[]): Promise<void> {
  const flags = { 'max-memory': `${MAX_MEMORY_MIB * MIB}` };
  const system = await startDcache(mode === 'raft' ? 'raft' : 'ecc', undefined, undefined, flags);
  const portOf = (i: number): number => system.endpoints[i % system.endpoints.length]?.port ?? 0;
  const bystander = new Redis(portOf(0), '127.0.0.1');
  try {
    for (const setup of new Set(workloads.map((workload) => workload.setup))) {
      const error = await send(portOf(0), encode(setup?.() ?? []));
      if (error !== undefined) throw new Error(error);
    }
    const requests = times(8, (i) => workloads.map((each) => ({ ...each, bytes: encode(each.request(`own:${i}`)) })));
    const queue = requests.flat();
    const before = system.pids.map((pid) => (statusBytes(pid, 'VmRSS') / MIB).toFixed(0));
    const startMs = performance.now();
    const sent = times(Number(clients), (i) => {
      const { bytes = encode([]), stallMs, title: kind } = queue[i % queue.length] ?? {};
      return send(portOf(i), bytes, stallMs).then((error) => error && `${kind}: ${error}`);
    });
    const [outcomes, sorted] = await probeDuring(bystander, 5, Promise.all(sent));
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    const errors = outcomes.filter((outcome) => outcome !== undefined);
    const peaks = system.pids.map((pid) => Math.round(statusBytes(pid, 'VmHWM') / MIB));
    const [median, longest] = [sorted[sorted.length >> 1], sorted.at(-1)].map((ms) => ms?.toFixed(0));
    console.log(
      `${title}: ${seconds} s; ${before.join(', ')} MiB before, peaks of ${peaks.join(', ')} MiB (${allowedMib} allowed); ` +
        `GET ${median} ms, at most ${longest}; ${errors.length} errors`,
    );
    for (const error of new Set(errors)) console.log(`  ${error}`);
    if (errors.length > 0 || Math.max(...peaks) > allowedMib) process.exitCode = 1;
  } finally {
    bystander.disconnect();
    await system.stop();
  }
}

const all = Object.entries(WORKLOADS).map(([title, workload]): Titled => ({ ...workload, title }));
for (const workload of all) if (new RegExp(pattern).test(workload.title)) await measure(workload.title, [workload]);
if (new RegExp(pattern).test('mixed')) await measure('mixed', all);
