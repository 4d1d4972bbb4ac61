/** Real clients accept the name that spreads hosts over the nodes, and reconnect only when their node fails. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { portOf } from '../../src/base/address.js';
import { Child } from '../support/child.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { needs, NEEDS_LINUX } from '../support/requirements.js';
import { masterAt } from '../support/sentinel-queries.js';

const NAME = 'mymaster-any';
const PYTHON = process.env['PYTHON'] ?? 'python3';
/** A client has settled once this many commands in a row have used one connection. */
const STABLE_COMMANDS = 120;

/** Each program prints `CLIENT INFO` for ever. node-redis and redis-py also keep asking the Sentinels. */
const nodeProgram = (open: string, command: string): string[] => [
  process.execPath,
  '-e',
  `const sentinels = process.env.PORTS.split(',').map((port) => ({ host: '127.0.0.1', port: Number(port) }));
  const client = ${open}.on('error', console.error);
  client.connect().then(async () => {
    for (;;) {
      await ${command}.then(console.log, console.error);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  });`,
];
const NODE_CLIENTS = [
  // The handler of `end` follows docs/guides/client-failover.md: a busy machine can delay a client past the switch.
  ...['ioredis', 'ioredis6'].map((library) =>
    nodeProgram(
      `new (require('${library}').Redis)({ name: '${NAME}', sentinels, failoverDetector: true, lazyConnect: true })
        .on('end', () => client.connect().catch(console.error))`,
      `client.client('INFO')`,
    ),
  ),
  // node-redis holds commands back for as long as each scan outlasts the interval. STABLE_COMMANDS spans one scan.
  ...['redis5', 'redis6'].map((library) =>
    nodeProgram(
      `require('${library}').createSentinel({ name: '${NAME}', sentinelRootNodes: sentinels, scanInterval: 2000,
        nodeClientOptions: { socket: { reconnectStrategy: false } } })`,
      `client.sendCommand(false, ['CLIENT', 'INFO'])`,
    ),
  ),
];
const REDIS_PY = `
import os, time, redis, redis.backoff, redis.retry
options = {"retry": redis.retry.Retry(redis.backoff.NoBackoff(), 0)}
sentinel = redis.Sentinel([("127.0.0.1", int(port)) for port in os.environ["PORTS"].split(",")], sentinel_kwargs=options)
client = sentinel.master_for("${NAME}")
while True:
    try:
        sentinel.sentinels.append(sentinel.sentinels.pop(0))
        client.connection_pool.get_master_address()
        print("id={id} addr={addr} laddr={laddr}".format(**client.client_info()), flush=True)
    except redis.RedisError as error:
        print(error)
    time.sleep(0.02)`;
const REDIS_RB = `
$stdout.sync = true
sentinels = ENV['PORTS'].split(',').map { |port| { host: '127.0.0.1', port: port.to_i } }
client = Redis.new(url: 'redis://${NAME}', name: '${NAME}', sentinels: sentinels, role: :master, timeout: 60)
loop do
  sleep 0.02
  puts client.call('CLIENT', 'INFO')
rescue StandardError => e
  warn e.message
end`;

/** Starts a cluster, and waits until every node has a name. */
async function startCluster(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 3 });
  onTestFinished(() => cluster.stop());
  for (const id of cluster.founders) {
    await cluster.until(`${id} names all nodes`, async () => {
      const masters = await Promise.all(['', '-1', '-2'].map((suffix) => masterAt(cluster, id, `mymaster${suffix}`)));
      return cluster.founders.every((node) => masters.includes(node));
    });
  }
  return cluster;
}

async function expectStableConnections(programs: readonly (readonly string[])[]): Promise<void> {
  const cluster = await startCluster();
  const env = { PORTS: cluster.founders.map((id) => portOf(cluster.planOf(id).sentinel)).join() };
  const cwd = join(import.meta.dirname, '../..');
  const clients = programs.map(([program = '', ...args], i) => new Child(`client ${i}`, args, { cwd, env, program }));
  onTestFinished(() => clients.forEach((client) => client.signal('SIGKILL')));
  const untilSettled = (ids: readonly string[]): Promise<string> =>
    cluster.until(`every client keeps one connection to the master among ${ids.join()}`, async () => {
      const master = await masterAt(cluster, ids[0] ?? '', NAME);
      if (master === undefined || !ids.includes(master)) return false;
      const isSettled = ({ stdout, running, tail }: Child): boolean => {
        expect(running, tail).toBe(true);
        const last = (stdout.match(/^id=\d+ addr=\S+ laddr=\S+/gm) ?? []).slice(-STABLE_COMMANDS);
        return (
          last.length === STABLE_COMMANDS &&
          last.every((each) => each === last[0] && each.endsWith(cluster.planOf(master).redis))
        );
      };
      return clients.every(isSettled) && master;
    });

  const failed = await untilSettled(cluster.founders);
  await cluster.node(failed).kill();
  await untilSettled(cluster.founders.filter((id) => id !== failed));
}

test('ioredis and node-redis', () => expectStableConnections(NODE_CLIENTS));

test('redis-py', needs('redis-py', spawnSync(PYTHON, ['-c', 'import redis']).status === 0), () =>
  expectStableConnections([[PYTHON, '-c', REDIS_PY]]),
);

test('redis-rb', needs('redis-rb', spawnSync('ruby', ['-rredis', '-e', '']).status === 0), () =>
  expectStableConnections([['ruby', '-rredis', '-e', REDIS_RB]]),
);

test('hosts are spread over all nodes, and all Sentinels agree on each', NEEDS_LINUX, async () => {
  const cluster = await startCluster();
  const answerTo = async (localAddress: string, id: string): Promise<string> => {
    const socket = connect({ host: '127.0.0.1', port: portOf(cluster.planOf(id).sentinel), localAddress });
    socket.write(`SENTINEL GET-MASTER-ADDR-BY-NAME ${NAME}\r\n`);
    return String(await Promise.race([once(socket, 'data'), once(socket, 'end')]).finally(() => socket.destroy()));
  };
  const hosts = Array.from({ length: 16 }, (_, i) => `127.0.0.${i + 1}`);
  await cluster.until('the Sentinels agree on three masters', async () => {
    const answers = await Promise.all(
      cluster.founders.map((id) => Promise.all(hosts.map((host) => answerTo(host, id)))),
    );
    return new Set(answers.map(String)).size === 1 && new Set(answers[0]).size === 3;
  });
});
