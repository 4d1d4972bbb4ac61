/**
 * Tests clients that are blocked on one node while another node, the primary of their lists, dies. They stay blocked,
 * and each element pushed later reaches one of them.
 */
import { expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { primaryOf, untilRedundant } from './ecc-scene.js';
import { playScene, SCENE_TIMEOUT_MS, type Scene } from './harness.js';

const SHARING = 8;
const ALONE = 40;
/** A killed process closes its connections, whereas a failed machine leaves them open and silent. */
const DEATHS = ['SIGKILL', 'SIGSTOP'] as const;
const CASES = SHAPES.flatMap(([name, shape]) => DEATHS.map((signal) => [name, signal, shape] as const));

/** Returns one key of `leader` for each waiting client. */
async function keysOf(scene: Scene, leader: string, isEcc: boolean): Promise<string[]> {
  const report = isEcc ? await untilRedundant(scene) : undefined;
  const keys: string[] = [];
  for (let i = 0; keys.length <= ALONE; i++) {
    if (report === undefined || primaryOf(report, `jobs ${i}`) === leader) keys.push(`jobs ${i}`);
  }
  return keys;
}

function untilWaiting(scene: Scene, socket: RedisSocket, count: number): Promise<unknown> {
  return scene.until(`${count} clients wait`, async () =>
    (await socket.ask('INFO', 'clients')).includes(`blocked_clients:${count}\r\n`),
  );
}

/** Pushes a new element until a push is acknowledged, and returns that element. */
async function push(scene: Scene, socket: RedisSocket, key: string, name: string): Promise<string> {
  let attempts = 0;
  return scene.until(`${name} is pushed`, async () => {
    const element = `${name}.${attempts++}`;
    const reply = await socket.ask('RPUSH', key, element);
    if (!reply.startsWith(':')) expect(reply).toMatch(/^-(TRYAGAIN|CLUSTERDOWN|LOADING|ERR outcome unknown)/);
    return reply.startsWith(':') && element;
  });
}

test.each(CASES)('in %s, after %s', { timeout: SCENE_TIMEOUT_MS }, async (_, signal, shape) => {
  await playScene(async (scene) => {
    await scene.startAll();
    const victim = await scene.leader();
    const [shared = '', ...own] = await keysOf(scene, victim, shape.mode === 'ecc');
    const [waitsAt = '', pushesAt = ''] = scene.founders.filter((id) => id !== victim);
    const connect = (id: string): Promise<RedisSocket> => RedisSocket.open(scene.planOf(id).redis);
    const [looker, pusher] = [await connect(waitsAt), await connect(pushesAt)];

    const keys = [...Array.from({ length: SHARING }, () => shared), ...own];
    const clients = await Promise.all(keys.map(() => connect(waitsAt)));
    const replies = clients.map((client, i) => client.ask('BLPOP', keys[i] ?? '', '0'));
    await untilWaiting(scene, looker, keys.length);

    scene.node(victim).signal(signal);
    await scene.leader(waitsAt, pushesAt);
    const pushed: string[] = [];
    for (const [i, key] of keys.entries()) pushed.push(await push(scene, pusher, key, `element ${i}`));

    const taken = (await Promise.all(replies)).map((reply) => reply.split('\r\n'));
    expect(taken.map(([type, , key]) => [type, key])).toEqual(keys.map((key) => ['*2', key]));
    const found = taken.map(([, , , , element = '']) => element);
    for (const key of new Set(keys)) {
      const left = await pusher.ask('LRANGE', key, '0', '-1');
      found.push(...left.split('\r\n').filter((line) => line.startsWith('element')));
    }
    expect(new Set(found).size).toBe(found.length);
    expect(found).toEqual(expect.arrayContaining(pushed));
    for (const socket of [looker, pusher, ...clients]) socket.close();
  }, shape);
});
