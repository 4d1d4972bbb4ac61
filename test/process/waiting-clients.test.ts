/**
 * Tests clients that are blocked on one node while another node, the primary of their lists, dies. They stay blocked,
 * and each element pushed later reaches one of them.
 */
import { expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { primaryOf, untilRedundant } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

const SHARED_KEY_CLIENTS = 8;
const OWN_KEY_CLIENTS = 40;
/** A killed process closes its connections, whereas a failed machine leaves them open and silent. */
const KILL_SIGNALS = ['SIGKILL', 'SIGSTOP'] as const;
const CASES = SHAPES.flatMap(([name, shape]) => KILL_SIGNALS.map((signal) => [name, signal, shape] as const));

/** Returns one key of `leader` for each waiting client. */
async function keysOf(scenario: Scenario, leader: string, isEcc: boolean): Promise<string[]> {
  const report = isEcc ? await untilRedundant(scenario) : undefined;
  const keys: string[] = [];
  for (let i = 0; keys.length <= OWN_KEY_CLIENTS; i++) {
    if (report === undefined || primaryOf(report, `jobs ${i}`) === leader) keys.push(`jobs ${i}`);
  }
  return keys;
}

function untilWaiting(scenario: Scenario, socket: RedisSocket, count: number): Promise<unknown> {
  return scenario.until(`${count} clients are blocked`, async () =>
    (await socket.ask('INFO', 'clients')).includes(`blocked_clients:${count}\r\n`),
  );
}

/** Pushes a new element until a push is acknowledged, and returns that element. */
async function push(scenario: Scenario, socket: RedisSocket, key: string, name: string): Promise<string> {
  let attempts = 0;
  return scenario.until(`${name} is pushed`, async () => {
    const element = `${name}.${attempts++}`;
    const reply = await socket.ask('RPUSH', key, element);
    if (!reply.startsWith(':')) expect(reply).toMatch(/^-(TRYAGAIN|CLUSTERDOWN|LOADING|ERR outcome unknown)/);
    return reply.startsWith(':') && element;
  });
}

test.each(CASES)('in %s, after %s', { timeout: SCENARIO_TIMEOUT_MS }, async (_, signal, shape) => {
  await runScenario(async (scenario) => {
    await scenario.startAll();
    const victim = await scenario.leader();
    const [shared = '', ...own] = await keysOf(scenario, victim, shape.mode === 'ecc');
    const [waitsAt = '', pushesAt = ''] = scenario.founders.filter((id) => id !== victim);
    const connect = (id: string): Promise<RedisSocket> => RedisSocket.open(scenario.planOf(id).redis);
    const [observer, pusher] = [await connect(waitsAt), await connect(pushesAt)];

    const keys = [...Array.from({ length: SHARED_KEY_CLIENTS }, () => shared), ...own];
    const clients = await Promise.all(keys.map(() => connect(waitsAt)));
    const replies = clients.map((client, i) => client.ask('BLPOP', keys[i] ?? '', '0'));
    await untilWaiting(scenario, observer, keys.length);

    scenario.node(victim).signal(signal);
    await scenario.leader(waitsAt, pushesAt);
    const pushed: string[] = [];
    for (const [i, key] of keys.entries()) pushed.push(await push(scenario, pusher, key, `element ${i}`));

    const popped = (await Promise.all(replies)).map((reply) => reply.split('\r\n'));
    expect(popped.map(([type, , key]) => [type, key])).toEqual(keys.map((key) => ['*2', key]));
    const found = popped.map(([, , , , element = '']) => element);
    for (const key of new Set(keys)) {
      const left = await pusher.ask('LRANGE', key, '0', '-1');
      found.push(...left.split('\r\n').filter((line) => line.startsWith('element')));
    }
    expect(new Set(found).size).toBe(found.length);
    expect(found).toEqual(expect.arrayContaining(pushed));
    for (const socket of [observer, pusher, ...clients]) socket.close();
  }, shape);
});
