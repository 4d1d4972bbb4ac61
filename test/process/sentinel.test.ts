/** Tests Sentinel discovery and the shedding of clients with real processes. */
import { createServer } from 'node:net';
import { describe, expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { decodeReply } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { agreedMaster, askSentinel, masterAt } from '../support/sentinel-queries.js';
import { untilRedundant } from './ecc-scenario.js';
import { runScenario, scenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

async function untilSpread(cluster: Scenario): Promise<void> {
  await cluster.until('the names point to different nodes', async () => {
    const names = ['mymaster', 'mymaster-1', 'mymaster-2'];
    const named = await Promise.all(names.map((name) => masterAt(cluster, 'n1', name)));
    return cluster.founders.every((id) => named.includes(id));
  });
}

describe.each(SHAPES)('in %s', { timeout: SCENARIO_TIMEOUT_MS }, (_, shape) => {
  test.each(['SIGKILL', 'SIGSTOP', 'SIGTERM'] as const)('the others report a new master after %s', async (signal) => {
    await runScenario(async (cluster) => {
      await cluster.startAll();
      if (shape.mode === 'ecc') await untilRedundant(cluster);
      await untilSpread(cluster);
      // On a slow machine the master may move by itself, so the subscriptions come first.
      const subscribers = await Promise.all(
        cluster.founders.map((id) => RedisSocket.open(cluster.planOf(id).sentinel)),
      );
      await Promise.all(subscribers.map((socket) => socket.ask('SUBSCRIBE', '+switch-master')));
      const master = await agreedMaster(cluster, cluster.founders);
      const others = cluster.founders.filter((id) => id !== master);
      const subscriber = subscribers[cluster.founders.indexOf(others[0] ?? '')] ?? expect.fail('a node is left');

      cluster.node(master).signal(signal);

      const successor = await agreedMaster(cluster, others);
      const announced = cluster.planOf(successor).redis.replace(':', ' ');
      await cluster.until('the switch is published', async () => {
        const [, , text = ''] = decodeReply(await subscriber.reply()) as string[];
        return text.startsWith('mymaster ') && text.endsWith(announced);
      });
      for (const socket of subscribers) socket.close();
      if (shape.mode === 'raft') {
        await cluster.until('the master is the leader', async () => {
          return (await agreedMaster(cluster, others)) === (await cluster.leader(...others));
        });
      }
    }, shape);
  });

  test('SENTINEL FAILOVER moves the master and disconnects its clients', async () => {
    await runScenario(async (cluster) => {
      await cluster.startAll();
      await untilSpread(cluster);
      const master = await agreedMaster(cluster, cluster.founders);
      const client = await RedisSocket.open(cluster.planOf(master).redis);
      expect(await client.ask('PING')).toBe('+PONG\r\n');
      const others = cluster.founders.filter((id) => id !== master);

      expect(await askSentinel(cluster, others[0] ?? '', 'FAILOVER mymaster')).toBe('OK');

      expect(await client.rest()).toBe('');
      client.close();
      expect(others).toContain(await agreedMaster(cluster, cluster.founders));
    }, shape);
  });

  test('a node without a quorum terminates blocked commands and subscriptions, and reports no master', async () => {
    await runScenario(async (cluster) => {
      await cluster.startAll();
      await untilSpread(cluster);
      const { redis, sentinel } = cluster.planOf('n1');
      const open = (): Promise<RedisSocket> => RedisSocket.open(redis);
      const [worker, subscriber, idle, watcher] = await Promise.all([
        open(),
        open(),
        open(),
        RedisSocket.open(sentinel),
      ]);
      worker.send('BLPOP jobs 0\r\n');
      let interruptions = 0;
      await cluster.client('n1').subscribe(
        'news',
        () => undefined,
        () => interruptions++,
      );
      await subscriber.ask('SUBSCRIBE', 'news');
      await watcher.ask('SUBSCRIBE', '+switch-master');
      await cluster.until('the worker is blocked', async () =>
        /blocked_clients:1/.test(await idle.ask('INFO', 'clients')),
      );

      for (const id of ['n2', 'n3']) cluster.node(id).signal('SIGSTOP');

      for (const socket of [worker, subscriber, idle]) expect(await socket.rest()).toBe('');
      await watcher.rest();
      await cluster.until("the library's subscription is interrupted", () => interruptions > 0);
      for (const socket of [worker, subscriber, idle, watcher]) socket.close();
      await cluster.until(
        'no master is reported',
        async () => (await askSentinel(cluster, 'n1', 'MASTERS')) === undefined,
      );
      await cluster.until('the quorum is reported missing', async () => {
        const reply = await askSentinel(cluster, 'n1', 'CKQUORUM mymaster');
        return typeof reply === 'string' && reply.startsWith('-NOQUORUM');
      });

      for (const id of ['n2', 'n3']) cluster.node(id).signal('SIGCONT');
      await agreedMaster(cluster, cluster.founders);
    }, shape);
  });
});

scenario('a taken Sentinel port stops a node only if a setting names it', async (cluster) => {
  await cluster.plan(...cluster.founders);
  const { sentinel } = cluster.planOf('n1');
  const port = Number(sentinel.split(':')[1]);
  const other = createServer();
  await new Promise<void>((resolve) => void other.listen(port, '127.0.0.1', resolve));
  try {
    const refused = await cluster.cli(cluster.startCommand('n1'));
    expect(refused.exitCode).not.toBe(0);
    expect(refused.stderr).toContain('--sentinel-listen off');

    const command = cluster.startCommand('n1', { 'base-port': String(port - 601) });
    const node = cluster.spawn('n1', command.toSpliced(command.indexOf('--sentinel-listen'), 2));
    await node.waitForOutput('n1 serves Redis clients on');
    await cluster.until('the warning is logged', () =>
      `${node.stdout}${node.stderr}`.includes(`${sentinel} is in use`),
    );
  } finally {
    other.close();
  }
});
