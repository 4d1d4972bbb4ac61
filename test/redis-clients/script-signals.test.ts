/**
 * Replays the patterns behind Redisson's locks, semaphores, latches, map cache listeners and local cached maps. A script
 * changes a key and publishes, by a command that an argument names, and a client of another node waits for the message.
 */
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { untilRedundant } from '../process/ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS } from '../process/harness.js';
import { SHAPES } from './redis-cluster.js';

/** There are enough copies of each object that every node is the primary of some. */
const COPIES = 8;
const PRELUDE = `local key = KEYS[1]
  local function signal(message) return redis.call(ARGV[1], KEYS[2], message) end `;
const TRY_LOCK = (owner: string): string => `
  if redis.call('hlen', key) > redis.call('hexists', key, '${owner}') then return 0 end
  redis.call('hincrby', key, '${owner}', 1)
  return redis.call('pexpire', key, 600000)`;
const UNLOCK = `if redis.call('hincrby', key, 'a', -1) == 0 then redis.call('del', key) signal('free') end`;
const COUNT_DOWN = `if redis.call('decr', key) == 0 then redis.call('del', key) signal('zero') end`;

interface Pattern {
  readonly setUp: readonly string[];
  readonly release: readonly string[];
  readonly messages: readonly string[];
  /** The waiting client's script, which returns 0 before the release and 1 after it. */
  readonly probe: string;
}

const PATTERNS: Readonly<Record<string, Pattern>> = {
  lock: { setUp: [TRY_LOCK('a'), TRY_LOCK('a')], release: [UNLOCK, UNLOCK], messages: ['free'], probe: TRY_LOCK('b') },
  semaphore: {
    setUp: [`redis.call('set', key, 0)`],
    release: [`signal(redis.call('incr', key))`],
    messages: ['1'],
    probe: `if redis.call('get', key) == '0' then return 0 end return redis.call('decr', key) + 1`,
  },
  latch: {
    setUp: [`redis.call('set', key, 2)`],
    release: [COUNT_DOWN, COUNT_DOWN],
    messages: ['zero'],
    probe: `return 1 - redis.call('exists', key)`,
  },
  // The announcements of expired entries stop as soon as one has no subscriber.
  mapCache: {
    setUp: [`redis.call('zadd', key, 1, 'x', 2, 'y', 3, 'z')`],
    release: [
      `for _, name in ipairs(redis.call('zrangebyscore', key, 0, 3)) do
         if signal(struct.pack('Bc0', #name, name)) == 0 then break end
       end
       redis.call('zremrangebyscore', key, 0, 3)`,
    ],
    messages: ['\x01x', '\x01y', '\x01z'],
    probe: `return 1 - redis.call('exists', key)`,
  },
  localCachedMap: {
    setUp: [`redis.call('hset', key, 'field', 0)`],
    release: [`if redis.call('hset', key, 'field', 1) == 0 then signal('field') end`],
    messages: ['field'],
    probe: `return tonumber(redis.call('hget', key, 'field'))`,
  },
};

test.each(SHAPES)(
  'in %s, scripts wake clients even if a third node fails',
  { timeout: SCENARIO_TIMEOUT_MS },
  async (_, shape) => {
    await runScenario(async (scenario) => {
      await scenario.startAll();
      if (shape.mode === 'ecc') await untilRedundant(scenario);
      const victim = await scenario.leader();
      const [first = '', second = ''] = scenario.founders.filter((id) => id !== victim);
      const open = (id: string): Redis => new Redis(scenario.planOf(id).redis, { retryStrategy: () => null });
      const [owner, waiter, subscriber] = [open(first), open(second), open(second)];
      const heard = new Map<string, string[]>();
      subscriber.on('message', (channel: string, message: string) => heard.get(channel)?.push(message));

      /** Sets an object up, and returns the function that releases it. */
      async function prepare(key: string, { setUp, release, messages, probe }: Pattern): Promise<() => Promise<void>> {
        const channel = `channel:{${key}}`;
        const run = (redis: Redis, script: string): Promise<unknown> =>
          redis.eval(PRELUDE + script, 2, key, channel, 'PUBLISH');
        for (const script of setUp) await run(owner, script);
        heard.set(channel, []);
        await subscriber.subscribe(channel);
        expect(await run(waiter, probe), key).toBe(0);
        return async () => {
          for (const script of release) await run(owner, script);
          await scenario.until(`${key} is announced`, () => (heard.get(channel)?.length ?? 0) >= messages.length);
          expect(await run(waiter, probe), key).toBe(1);
          expect(heard.get(channel), key).toEqual(messages);
        };
      }

      try {
        for (const phase of ['healthy', 'failing']) {
          const releases = await Promise.all(
            Object.entries(PATTERNS).flatMap(([name, pattern]) =>
              Array.from({ length: COPIES }, (__, i) => prepare(`${phase}:${name}:${i}`, pattern)),
            ),
          );
          if (phase === 'failing') await scenario.node(victim).kill();
          await Promise.all(releases.map((release) => release()));
        }
      } finally {
        for (const redis of [owner, waiter, subscriber]) redis.disconnect();
      }
    }, shape);
  },
);
