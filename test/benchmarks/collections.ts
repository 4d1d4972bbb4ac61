/**
 * `npm run bench -- collections` measures the cost of commands on collections of a thousand and of a million elements.
 * It covers only their execution, in the script engine and store of one node, without network or log. If Redis is
 * installed, it reports its own time for the same commands. Members are 8 bytes long.
 *
 *   TYPE...      only these of set, hash, list, zset, bitmap, hyperloglog and expiry, which needs Valkey 9
 *   --quick      a tenth of the commands
 *   --cluster    instead: the CPU time of three nodes for SETBIT, PFCOUNT and others, compared with SET; this needs Linux
 *   --pipelined  with --cluster: 16 commands in flight on each connection
 *   --memory     instead: what five nodes of ecc mode, RS(3,2), hold for sets and sorted sets
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Prng } from '../../src/base/prng.js';
import { median } from '../../src/bench/measure/statistics.js';
import { redisVersion, startRedisServers } from '../../src/bench/rivals/redis.js';
import { COMMANDS } from '../../src/redis/commands/command-table.js';
import { requestsOf } from '../../src/redis/requests/direct-command.js';
import { CommandFixture } from '../redis/commands/commands-on-a-store.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { costsInCluster } from './redis/command-costs.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE } from './shared/command-line.js';

const SIZES = [1_000, 1_000_000];
const ROUNDS = 7;
/** Each run removes what the previous one added, so sizes stay within a tenth. */
const BATCH_SIZE = 100;
const BATCHES = process.argv.includes('--quick') ? 3 : 30;
const ELEMENTS_PER_REQUEST = 2_000;

const prng = new Prng(1);
const nameOf = (number: number): string => String(number).padStart(8, '0');

interface Kind {
  readonly adds: string;
  readonly element: (number: number) => readonly string[];
  /**
   * @param old The number of an initial element.
   * @param added The number of an element that the run adds.
   */
  readonly commands: (old: number, added: number) => readonly string[];
}

const KINDS = {
  set: {
    adds: 'sadd',
    element: (number) => [nameOf(number)],
    commands: (old, added) => [`sadd k ${nameOf(added)}`, `sismember k ${nameOf(old)}`, `srem k ${nameOf(added)}`],
  },
  hash: {
    adds: 'hset',
    element: (number) => [nameOf(number), nameOf(number)],
    commands: (old, added) => [`hset k ${nameOf(old)} ${nameOf(added)}`],
  },
  list: {
    adds: 'rpush',
    element: (number) => [nameOf(number)],
    commands: (_, added) => [
      `lpush k ${nameOf(added)}`,
      'rpop k',
      added % 2 === 0 ? 'rename k other' : 'rename other k',
    ],
  },
  zset: {
    adds: 'zadd',
    element: (number) => [`${number}`, nameOf(number)],
    commands: (old, added) => [
      `zadd k ${old}.5 ${nameOf(added)}`,
      `zrank k ${nameOf(added)}`,
      `zrangebyscore k ${old} +inf limit 0 10`,
      'zpopmin k',
    ],
  },
  expiry: {
    adds: 'hset',
    element: (number) => [nameOf(number), nameOf(number)],
    commands: (old, added) => [`hexpire k ${1e6 + added} fields 1 ${nameOf(old)}`],
  },
  // An element is 128 bits, so the larger bitmap has 16 MB.
  bitmap: {
    adds: 'bitfield',
    element: (number) => (number % 16 === 15 ? ['set', 'u8', `${128 * number}`, '1'] : []),
    commands: (old, added) => [`setbit k ${128 * old + prng.below(128)} 1`, `getbit k ${128 * old + (added % 128)}`],
  },
  hyperloglog: {
    adds: 'pfadd',
    element: (number) => [nameOf(number)],
    commands: (_, added) => [`pfadd k ${nameOf(added)}`, 'pfcount k'],
  },
} as const satisfies Readonly<Record<string, Kind>>;

const CHOSEN = process.argv.filter((word) => word in KINDS);

function* fillCommands({ adds, element }: Kind, key: string, size: number): Generator<[string, ...string[]]> {
  for (let from = 0; from < size; from += ELEMENTS_PER_REQUEST) {
    yield [
      adds,
      key,
      ...Array.from({ length: Math.min(ELEMENTS_PER_REQUEST, size - from) }, (_, i) => element(from + i)).flat(),
    ];
  }
}

/** One collection, in a store of its own. */
class Subject {
  readonly size: number;
  /** The bytes of all records that commands have written, excluding those that cleaning has moved. */
  writtenBytes = 0;
  private readonly kind: Kind;
  private readonly store = new CommandFixture();
  private added = 0;

  constructor(kind: Kind, size: number) {
    this.kind = kind;
    this.size = size;
    for (const words of fillCommands(kind, 'k', size)) this.run(words);
    const { partition } = this.store.cache.store.segmentStore;
    const append = partition.append.bind(partition);
    partition.append = (...record) => {
      this.writtenBytes += record[7];
      return append(...record);
    };
  }

  /** Runs a command on the same path as a node. */
  run(words: readonly string[]): void {
    const command = COMMANDS.get(words[0] ?? '');
    const args = words.slice(1).map((word) => Buffer.from(word));
    const requests = command?.isDirect === true ? requestsOf(command, args) : undefined;
    const fails = requests?.some((request) => this.store.cache.answer(request).type === 'rejected');
    if (fails ?? this.store.run(words).startsWith('-')) throw new Error(`${words[0]} was refused`);
  }

  /** Returns the arguments of one run for each command. Scores rise as the lowest are popped. */
  nextBatch(): readonly (readonly string[][])[] {
    const lowest = this.kind === KINDS.zset ? this.added : 0;
    const rows = Array.from({ length: BATCH_SIZE }, () =>
      this.kind.commands(lowest + prng.below(this.size), this.size + this.added++),
    );
    return (rows[0] ?? []).map((_, i) => rows.map((row) => (row[i] ?? '').split(' ')));
  }

  /** Microseconds and bytes of each command, by name. */
  round(): ReadonlyMap<string, readonly [number, number]> {
    const sums = new Map<string, [number, number]>();
    for (let i = 0; i < BATCHES; i++) {
      for (const batch of this.nextBatch()) {
        const name = batch[0]?.[0] ?? '';
        const [micros, bytes] = sums.get(name) ?? [0, 0];
        const [more, moreBytes] = this.costOf(batch);
        sums.set(name, [micros + more / BATCHES, bytes + moreBytes / BATCHES]);
      }
    }
    return sums;
  }

  costOf(commands: readonly string[][]): readonly [micros: number, bytes: number] {
    const [start, before] = [process.cpuUsage(), this.writtenBytes];
    for (const words of commands) this.run(words);
    const { user, system } = process.cpuUsage(start);
    return [(user + system) / commands.length, (this.writtenBytes - before) / commands.length];
  }
}

/** Reads Redis' INFO commandstats. */
async function redisTimes(redis: Redis, kind: Kind, subject: Subject): Promise<string> {
  await redis.flushall();
  for (const words of fillCommands(kind, 'k', subject.size)) await redis.call(...words);
  await redis.config('RESETSTAT');
  for (let i = 0; i < BATCHES; i++) await redis.pipeline(subject.nextBatch().flat()).exec();
  return redis.info('commandstats');
}

const pair = ([few = 0, many = 0]: readonly number[], digits: number): string =>
  few === 0 ? '' : `${few.toFixed(digits)} -> ${many.toFixed(digits)} (${(many / few).toFixed(2)})`;

async function costs(): Promise<void> {
  const servers = redisVersion() === undefined ? undefined : await startRedisServers(0, new AbortController().signal);
  const redis = servers && new Redis(servers.ports[0] ?? 0);
  const table: Record<string, Record<string, string>> = {};
  try {
    for (const [type, kind] of Object.entries(KINDS)) {
      if (CHOSEN.length > 0 ? !CHOSEN.includes(type) : type === 'expiry') continue;
      const subjects = SIZES.map((size) => new Subject(kind, size));
      const rounds = Array.from({ length: ROUNDS }, () => subjects.map((subject) => subject.round()));
      const reported: string[] = [];
      if (redis) for (const subject of subjects) reported.push(await redisTimes(redis, kind, subject));
      for (const name of rounds[0]?.[0]?.keys() ?? []) {
        const medians = (of: 0 | 1): number[] =>
          SIZES.map((_, i) => median(rounds.map((round) => round[i]?.get(name)?.[of] ?? 0)));
        const ofRedis = reported.map((text) =>
          Number(new RegExp(`cmdstat_${name}:.*usec_per_call=([\\d.]+)`).exec(text)?.[1]),
        );
        table[name] = {
          µs: pair(medians(0), 1),
          'bytes written': pair(medians(1), 0),
          'µs of Redis': pair(ofRedis, 2),
        };
      }
      table[`del, one ${type}`] = {
        µs: pair(
          subjects.map((subject) => subject.costOf([['del', 'k']])[0]),
          0,
        ),
      };
    }
  } finally {
    redis?.disconnect();
    await servers?.stop();
  }
  console.table(table);
}

/** Returns the growth of all stores per member, once it is stable. */
async function memoryOf(kind: Kind, keys: number, size: number): Promise<number> {
  const cluster = await BenchCluster.start(eccShape(RS_3_2), { compression: 'off' });
  const clients = cluster.connectRedis(cluster.founders.length);
  const held = async (): Promise<number> => {
    const texts = await Promise.all(clients.map((client) => client.info('memory')));
    return texts.reduce((sum, text) => sum + Number(/^used_memory:(\d+)/m.exec(text)?.[1]), 0);
  };
  try {
    const empty = await held();
    for (let key = 0; key < keys; key++) {
      for (const words of fillCommands(kind, `key:${key}`, size)) await clients[key % clients.length]?.call(...words);
    }
    let [before, now] = [0, await held()];
    while (now !== before) [before, now] = [now, await sleep(2_000).then(held)];
    return Math.round((10 * (now - empty)) / keys / size) / 10;
  } finally {
    await cluster.stop();
  }
}

if (process.argv.includes('--cluster')) {
  const [rounds, depth] = [process.argv.includes('--quick') ? 3 : 9, process.argv.includes('--pipelined') ? 16 : 1];
  console.table(await costsInCluster(rounds, depth));
} else if (process.argv.includes('--memory')) {
  console.log('Bytes for each member, in all five nodes');
  console.log('one set of 100,000:', await memoryOf(KINDS.set, 1, 100_000));
  console.log('300 sets of 10,000:', await memoryOf(KINDS.set, 300, 10_000));
  console.log('300 sorted sets of 10,000:', await memoryOf(KINDS.zset, 300, 10_000));
} else await costs();
console.log(MACHINE_LINE);
