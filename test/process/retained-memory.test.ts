/** Fills the items of retained memory to their limits, and compares a node's estimates with its real memory. */
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RETAINED_ITEMS, type RetainedItem } from '../../src/base/retained-memory.js';
import { residentBytesOf } from '../../src/bench/measure/proc.js';
import { DcacheClient } from '../../src/client/client.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { MAX_WAIT_MS } from '../support/until.js';
import { runScenario, type Scenario } from './harness.js';

const MIB = 2 ** 20;
/** The process overhead of docs/operations/sizing.md. */
const OVERHEAD_BYTES = 300 * MIB;
/** What compiled code, pools and the few stored values may add. */
const SLACK_BYTES = 12 * MIB;
/** Other input, which an item must not keep alive. */
const PADDING = ['EXISTS', 'p'.repeat(3_000)];

let serial = 0;
const times = <Item>(length: number, make: () => Item): Item[] => Array.from({ length }, make);
const nameOf = (length: number): string => `{tag}${serial++}:`.padEnd(length, 'x');
const names = (count: number, length: number): string[] => times(count, () => nameOf(length));
/** For a million arguments, text is much faster to build than buffers. */
const encode = (words: string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;

class Clients {
  private readonly scenario: Scenario;
  private readonly opened: (RedisSocket | DcacheClient)[] = [];
  /** Whether a request has met a limit. */
  isRefused = false;

  constructor(scenario: Scenario) {
    this.scenario = scenario;
  }

  /** Sends a pipeline on a new connection, and reads as many replies as it has commands. */
  async send(...commands: string[][]): Promise<RedisSocket> {
    const socket = await RedisSocket.open(this.scenario.planOf('n1').redis);
    this.opened.push(socket);
    socket.send(commands.map(encode).join(''));
    for (const _ of commands) this.onReply(await socket.reply());
    return socket;
  }

  onReply(reply: string): void {
    if (!reply.startsWith('-')) return;
    expect(reply).toMatch(/^-OOM this node has reached its limit|libraries would have/);
    this.isRefused = true;
  }

  library(nearCache = 0): DcacheClient {
    const client = new DcacheClient({ endpoints: this.scenario.endpoints, timeoutMs: MAX_WAIT_MS, nearCache });
    this.opened.push(client);
    return client;
  }

  async close(): Promise<void> {
    for (const client of this.opened) await client.close();
  }
}

interface Filler {
  /** Adds to the item. */
  readonly step: (clients: Clients) => Promise<unknown>;
  /** The number of steps that overfill an item which evicts. Other items are filled until they refuse. */
  readonly steps?: number;
  /** Whether it stays when its clients have closed. */
  readonly stays?: true;
}

const track = (clients: Clients, pages: string[][]): Promise<unknown> =>
  clients.send(
    ['HELLO', '3'],
    ['CLIENT', 'TRACKING', 'ON'],
    ...pages.map((keys) => ['EVAL_RO', 'return 1', `${keys.length}`, ...keys]),
  );
const SHARED_KEYS = times(100, () => names(200, 16));

/** The others take failures, several nodes or more open files than a test may have. */
const FILLERS: Record<
  Exclude<
    RetainedItem,
    | 'write_fences'
    | 'rebuilt_segments'
    | 'backlogs'
    | 'buffer_pool'
    | 'subscriber_counts'
    | 'wait_queues'
    | 'connections'
  >,
  Filler
> = {
  client_names: { step: (clients) => clients.send(['CLIENT', 'SETNAME', nameOf(MIB / 2)]) },
  subscriptions: { step: (clients) => clients.send(PADDING, ['PSUBSCRIBE', ...names(2_000, 30)]) },
  unread_messages: {
    steps: 10,
    step: async (clients) => {
      const channel = nameOf(20);
      (await clients.send(['SUBSCRIBE', channel])).socket.pause();
      await clients.send(...times(120, () => ['PUBLISH', channel, nameOf(100_000)]));
    },
  },
  tracked_prefixes: {
    step: (clients) =>
      clients.send(['CLIENT', 'TRACKING', 'ON', 'BCAST', ...names(100, 40_000).flatMap((name) => ['PREFIX', name])]),
  },
  watched_keys: {
    step: (clients) => clients.send(...times(200, () => [PADDING, ['WATCH', ...names(10, 100)]]).flat()),
  },
  queued_commands: {
    step: (clients) => clients.send(...times(10, () => PADDING), ['MULTI'], ...times(250, () => ['GET', nameOf(20)])),
  },
  blocked_commands: {
    step: async (clients) => {
      const socket = await clients.send(PADDING);
      socket.ask('BLPOP', ...names(100, 30), '0').then(
        (reply) => clients.onReply(reply),
        () => undefined,
      );
    },
  },
  tracked_keys: { steps: 80, step: (clients) => track(clients, SHARED_KEYS) },
  tracked_primary_keys: { steps: 100, step: (clients) => track(clients, [names(500, 500)]) },
  completion_records: {
    steps: 56,
    step: async (clients) => {
      const client = clients.library();
      const keys = Array.from({ length: 60 }, (_, i) => `session${i}`);
      await clients.send(...keys.map((key) => ['SET', key, nameOf(30_000)]));
      // Further calls on a key would form a batch, whose large reply the client releases at once.
      await Promise.all(keys.map((key) => client.getAndExpire(key, 3_600_000)));
    },
  },
  near_cache_holds: {
    steps: 8,
    stays: true,
    step: async (clients) => {
      const client = clients.library(16 * MIB);
      for (let i = 0; i < 10; i++) await Promise.all(names(500, 16).map((key) => client.get(key)));
    },
  },
  slow_log: {
    steps: 1,
    stays: true,
    step: (clients) =>
      clients.send(
        ['CONFIG', 'SET', 'slowlog-log-slower-than', '0'],
        ...times(300, () => ['CLIENT', 'SETNAME', nameOf(200_000)]),
      ),
  },
  function_libraries: {
    stays: true,
    step: (clients) =>
      clients.send([
        'FUNCTION',
        'LOAD',
        `#!lua name=l${++serial}\nredis.register_function('f${serial}', function() return '${nameOf(20_000)}' end)`,
      ]),
  },
  compiled_scripts: {
    steps: 100,
    stays: true,
    step: (clients) => clients.send(['SCRIPT', 'LOAD', `local a=${serial++} ${'a=a+a*a '.repeat(300)}`]),
  },
  script_texts: {
    steps: 50,
    stays: true,
    step: (clients) => clients.send(...times(1_000, () => ['EVAL', `return '${nameOf(60)}'`, '0', nameOf(1_000)])),
  },
};

async function liveBytesOf(scenario: Scenario): Promise<number> {
  const node = scenario.node('n1');
  const from = node.stdout.length;
  for (const pid of scenario.pids) process.kill(pid, 'SIGUSR2');
  return Number(
    await scenario.until('the node reports', () => /live bytes: (\d+)\./.exec(node.stdout.slice(from))?.[1]),
  );
}

test(
  'each item stays within its limit, takes no more than its estimate, and is freed with its clients',
  NEEDS_LINUX,
  () =>
    runScenario(
      async (scenario) => {
        vi.stubEnv('NODE_OPTIONS', `--require ${JSON.stringify(join(import.meta.dirname, 'live-memory.cjs'))}`);
        onTestFinished(() => void vi.unstubAllEnvs());
        await scenario.startAll({ 'max-memory': '64mb', compression: 'off' });
        const { redis, http } = scenario.planOf('n1');
        const socket = await RedisSocket.open(redis);
        await scenario.until('a write succeeds', async () => (await socket.ask('SET', 'key', 'value')) === '+OK\r\n');
        const read = async (...fields: string[]): Promise<number> => {
          const info = await socket.ask('INFO', 'memory');
          return fields.reduce(
            (sum, field) => sum + Number(new RegExp(`_retained_${field}:(\\d+)`).exec(info)?.[1]),
            0,
          );
        };
        const uncounted = async (): Promise<number> => (await liveBytesOf(scenario)) - (await read(...RETAINED_ITEMS));
        const idleBytes = await uncounted();

        for (const [item, { step, steps = Infinity, stays }] of Object.entries(FILLERS)) {
          const clients = new Clients(scenario);
          const limitBytes = await read(`${item}_limit`);
          for (let i = 0; i < steps && !clients.isRefused; i++) await step(clients);
          await scenario.until(`${item} is within its limit`, async () => (await read(item)) <= limitBytes);
          expect.soft(await read(item), item).toBeGreaterThanOrEqual(limitBytes / 2);
          expect.soft((await uncounted()) - idleBytes, `uncounted bytes of ${item}`).toBeLessThan(SLACK_BYTES);
          await scenario.until(`${item} fits the overhead`, () => residentBytesOf(scenario.pids) < OVERHEAD_BYTES);
          await clients.close();
          if (stays !== true) await scenario.until(`${item} is freed`, async () => (await read(item)) < 8_192);
        }

        const metrics = await (await fetch(`http://${http}/metrics`)).text();
        for (const item of RETAINED_ITEMS) {
          expect(metrics).toContain(`dcache_retained_memory_bytes{item="${item}"} `);
          expect(metrics).toContain(
            `dcache_retained_memory_limit_bytes{item="${item}"} ${await read(`${item}_limit`)}\n`,
          );
        }
        socket.close();
      },
      { mode: 'ecc', nodes: 1 },
    ),
);
