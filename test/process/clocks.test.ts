/** Tests machines whose clocks are stepped, or are paused together with the machine. */
import { describe, expect, test } from 'vitest';
import { CLOCK_TOLERANCE_MS } from '../../src/core/store/log/log-clock.js';
import { NodeClocks } from '../support/node-clocks.js';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { retryTransient } from '../support/retry-transient.js';
import { primaryOf, RS_3_2, untilRedundant, untilWritten } from './ecc-scenario.js';
import { getText, runScenario, SCENARIO_TIMEOUT_MS, setText, type Scenario } from './harness.js';

const HOUR_MS = 3_600_000;

/** A scenario whose nodes have clocks of their own. */
function clockScenario(
  name: string,
  shape: ClusterShape,
  flags: NodeFlags,
  run: (scenario: Scenario, clocks: NodeClocks) => Promise<void>,
): void {
  // Only Linux can preload a library before the C library in this way.
  test(name, { ...NEEDS_LINUX, timeout: SCENARIO_TIMEOUT_MS }, () =>
    runScenario(async (scenario) => {
      const clocks = new NodeClocks(scenario.folder);
      scenario.environmentOf = (id) => clocks.environmentOf(id);
      await scenario.startAll(flags);
      await run(scenario, clocks);
    }, shape),
  );
}

async function expectExpiryAfterAStep(scenario: Scenario, clocks: NodeClocks, leader: string): Promise<void> {
  const client = scenario.client();
  clocks.set(leader, { wallMs: HOUR_MS });
  await retryTransient(() => client.set('lock', 'held', { ttlMs: 2 * HOUR_MS }));
  expect(await client.ttl('lock')).toBeGreaterThan(HOUR_MS);
  clocks.set(leader, { wallMs: 0 });
  await retryTransient(() => client.set('lock', 'held', { ttlMs: 1_000 }));
  await scenario.until('the lock is released', async () => (await client.get('lock')) === undefined);
}

clockScenario(
  'raft mode: after the clock of the leader was an hour ahead, what is set expires in time',
  { mode: 'raft', nodes: 3 },
  {},
  async (scenario, clocks) => expectExpiryAfterAStep(scenario, clocks, await scenario.leader()),
);

clockScenario(
  'ecc mode: after the clock of a primary was an hour ahead, what is set expires in time',
  RS_3_2,
  {},
  async (scenario, clocks) =>
    expectExpiryAfterAStep(scenario, clocks, primaryOf(await untilRedundant(scenario), 'lock')),
);

/** Sends commands to one node, each on a connection of its own. */
function redisOf(scenario: Scenario, id: string): (...args: (string | number)[]) => Promise<string> {
  return async (...args) => {
    const socket = await RedisSocket.open(scenario.planOf(id).redis);
    try {
      return (await socket.ask(...args.map(String))).trimEnd();
    } finally {
      socket.close();
    }
  };
}

/** Gives keys of one slot the absolute time `atMs` in every way that there is. Returns their names. */
async function setAbsoluteTimes(scenario: Scenario, id: string, prefix: string, atMs: number): Promise<string[]> {
  const [redis, client] = [redisOf(scenario, id), scenario.client(id)];
  const variants: readonly ((key: string) => Promise<unknown>)[] = [
    (key) => redis('SET', key, 'v', 'EXAT', atMs / 1000),
    (key) => redis('SET', key, 'v', 'PXAT', atMs),
    (key) => redis('EXPIREAT', key, atMs / 1000),
    (key) => redis('GETEX', key, 'PXAT', atMs),
    (key) =>
      redis(
        'EVAL',
        "redis.call('del', KEYS[1]) redis.call('rpush', KEYS[1], 'v') redis.call('pexpireat', KEYS[1], ARGV[1])",
        1,
        key,
        atMs,
      ),
    (key) =>
      redis(
        'EVAL',
        "redis.call('restore', KEYS[1], ARGV[1], redis.call('dump', KEYS[1]), 'REPLACE', 'ABSTTL')",
        1,
        key,
        atMs,
      ),
    (key) => redis('SET', 'other slot', 'v', 'PXAT', atMs).then(() => redis('RENAME', 'other slot', key)),
    (key) => client.set(key, 'v', { endsAt: atMs }),
    (key) => client.expireAt(key, atMs),
  ];
  const keys = variants.map((_, i) => `{lock}${prefix}${i}`);
  await retryTransient(() => client.mset(keys.map((key) => [key, 'v'])));
  for (const [i, variant] of variants.entries()) await variant(keys[i] ?? '');
  return keys;
}

async function expectExpiryAt(scenario: Scenario, id: string, keys: readonly string[], atMs: number): Promise<void> {
  const redis = redisOf(scenario, id);
  for (const key of keys) {
    expect([key, await redis('PEXPIRETIME', key)]).toEqual([key, `:${atMs}`]);
    const maxMs = atMs - Date.now();
    const ttlMs = Number((await redis('PTTL', key)).slice(1));
    expect(ttlMs).toBeLessThanOrEqual(maxMs + CLOCK_TOLERANCE_MS);
    expect(ttlMs).toBeGreaterThanOrEqual(atMs - Date.now() - CLOCK_TOLERANCE_MS);
  }
  expect(await redis('EXISTS', '{lock}expired')).toBe(':0');
}

describe.each<ClusterShape>([
  { mode: 'raft', nodes: 3 },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
])('$mode mode', (shape) => {
  clockScenario(
    'absolute times follow a corrected clock, also after a failover and a restart',
    shape,
    {},
    async (scenario, clocks) => {
      const wrong = shape.mode === 'raft' ? await scenario.leader() : primaryOf(await untilRedundant(scenario), 'lock');
      const others = scenario.founders.filter((id) => id !== wrong);
      const [other = ''] = others;
      const redis = redisOf(scenario, other);
      await redis('SET', '{lock}expired', 'v', 'EX', 1_800);
      clocks.set(wrong, { wallMs: HOUR_MS });
      await scenario.until('the key has expired', async () => (await redis('EXISTS', '{lock}expired')) === ':0');
      clocks.set(wrong, { wallMs: 0 });

      const atMs = Math.floor(Date.now() / 1000) * 1000 + HOUR_MS / 2;
      const keys = await setAbsoluteTimes(scenario, other, 'corrected', atMs);
      await expectExpiryAt(scenario, other, keys, atMs);
      const scripted = "redis.call('set', KEYS[1], 'v', 'EX', 600) return redis.call('ttl', KEYS[1])";
      expect(await redis('EVAL', scripted, 1, '{lock}relative')).toBe(':600');
      expect(await scenario.client(other).ttl('{lock}relative')).toBeLessThanOrEqual(600_000 + CLOCK_TOLERANCE_MS);

      await scenario.node(wrong).kill();
      await untilWritten(scenario, () => setText(scenario.client(other), 'lock', 'after the failover'));
      await scenario.start(wrong);
      await (shape.mode === 'raft' ? scenario.untilServing() : untilRedundant(scenario));
      keys.push(...(await setAbsoluteTimes(scenario, other, 'failover', atMs)));
      await expectExpiryAt(scenario, other, keys, atMs);

      expect((await scenario.cli(['cluster', 'stop'])).exitCode).toBe(0);
      await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
      await Promise.all(scenario.founders.map((id) => scenario.start(id)));
      await (shape.mode === 'raft' ? scenario.untilServing() : untilRedundant(scenario));
      keys.push(...(await setAbsoluteTimes(scenario, other, 'restart', atMs)));
      await expectExpiryAt(scenario, other, keys, atMs);
    },
  );
});

clockScenario(
  'a primary that was paused together with its clock gives no old values where reads are confirmed',
  RS_3_2,
  { reads: 'confirmed' },
  async (scenario, clocks) => {
    const paused = primaryOf(await untilRedundant(scenario), 'colour');
    const others = scenario.founders.filter((id) => id !== paused);
    const readers = Array.from({ length: 8 }, () => scenario.client(paused));
    await setText(scenario.client(paused), 'colour', 'red');
    for (const reader of readers) expect(await getText(reader, 'colour')).toBe('red');

    const pausedAtMs = performance.now();
    scenario.node(paused).signal('SIGSTOP');
    const writer = scenario.client(...others);
    await untilWritten(scenario, () => setText(writer, 'colour', 'blue'));
    const answers = readers.map((reader) => reader.get('colour'));
    await new Promise((resolve) => setImmediate(resolve)); // requests are sent at the end of the event-loop iteration
    clocks.set(paused, { monotonicMs: pausedAtMs - performance.now() });
    scenario.node(paused).signal('SIGCONT');

    expect(await Promise.all(answers)).toEqual(readers.map(() => 'blue'));
  },
);
