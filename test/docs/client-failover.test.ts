/**
 * Runs the JavaScript settings of docs/guides/client-failover.md with each supported client version, and makes their
 * master fail.
 */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Child } from '../support/child.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { blocksOf } from './pages.js';

const ROOT = join(import.meta.dirname, '../..');
const PORTS_ON_PAGE = '[7701, 7702, 7703]';
const PAGES_WITH_CLIENTS = ['README.md', 'docs/guides/client-failover.md', 'docs/guides/redis-compatibility.md'];
/** The installed packages that stand for each import on the page. */
const VERSIONS: Readonly<Record<string, readonly string[]>> = {
  ioredis: ['ioredis', 'ioredis6'],
  redis: ['redis5', 'redis6'],
};
/** Follows each example, and prints the time at which each successful write was sent. */
const WRITE_LOOP = `
for (;;) {
  const sentAt = Date.now();
  await redis.incr('visits').then(() => console.log(sentAt), (error) => console.error(error.message));
  await new Promise((resolve) => setTimeout(resolve, 100));
}`;

const page = readFileSync(join(ROOT, 'docs/guides/client-failover.md'), 'utf8');
const examples = [...page.matchAll(/^```js\n([^]*?)^```/gm)].map(([, code = '']) => ({
  code,
  imported: /from '(\w+)'/.exec(code)?.[1] ?? '',
}));

function startProgram(cluster: ProcessCluster, code: string, imported: string, version: string): Child {
  const folder = mkdtempSync(join(cluster.folder, version));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(join(ROOT, 'node_modules', version), join(folder, 'node_modules', imported));
  const program = join(folder, 'example.mjs');
  writeFileSync(program, code);
  return cluster.spawn(version, [], {}, program);
}

function startExamples(cluster: ProcessCluster): Child[] {
  const ports = [...cluster.plans.values()].map(({ sentinel }) => sentinel.split(':')[1]);
  return examples.flatMap(({ code, imported }) =>
    (VERSIONS[imported] ?? []).map((version) =>
      startProgram(cluster, code.replace(PORTS_ON_PAGE, `[${ports.join(', ')}]`) + WRITE_LOOP, imported, version),
    ),
  );
}

/** Relays connections to `target`, but closes one in place of the first reply for each key that begins with "once-". */
async function startLossyProxy(target: () => string): Promise<string> {
  const seen = new Set<string>();
  const server = createServer((client) => {
    const node = connect(Number(target().split(':')[1]), '127.0.0.1');
    let losesReply = false;
    client.on('data', (bytes) => {
      const key = /once-\S+/.exec(bytes.toString())?.[0];
      losesReply ||= key !== undefined && !seen.has(key);
      seen.add(key ?? '');
      node.write(bytes);
    });
    node.on('data', (bytes) => (losesReply ? node.destroy() : client.write(bytes)));
    client.on('error', () => undefined).on('close', () => node.destroy());
    node.on('error', () => undefined).on('close', () => client.destroy());
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function untilAllWrite(cluster: ProcessCluster, clients: readonly Child[], sinceMs: number): Promise<void> {
  for (const client of clients) {
    await cluster.until(`${client.name} writes`, () => client.stdout.split('\n').some((at) => Number(at) > sinceMs));
  }
}

async function masterOf(cluster: ProcessCluster): Promise<Child> {
  const socket = await RedisSocket.open(cluster.planOf('n1').sentinel);
  const reply = await socket.ask('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster').finally(() => socket.close());
  const port = reply.split('\r\n').at(-2);
  return cluster.node(cluster.founders.find((id) => cluster.planOf(id).redis.endsWith(`:${port}`)) ?? reply);
}

test('every JavaScript example is one that this test can run', () => {
  expect(examples.map(({ imported }) => imported)).toEqual(Object.keys(VERSIONS));
  for (const { code } of examples) expect(code).toContain(PORTS_ON_PAGE);
});

test.for(['SIGKILL', 'SIGSTOP'] as const)('the examples write again after their master gets %s', async (signal) => {
  const cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 3 });
  onTestFinished(() => cluster.stop());
  const clients = startExamples(cluster);
  await untilAllWrite(cluster, clients, 0);

  (await masterOf(cluster)).signal(signal);

  // The margin excludes writes that the master answered before the signal was delivered.
  await untilAllWrite(cluster, clients, Date.now() + 500);
});

test('no example repeats a write whose reply is lost, or leaves its caller waiting', async () => {
  const cluster = new ProcessCluster({ mode: 'raft', nodes: 1 });
  onTestFinished(() => cluster.stop());
  await cluster.startAll({
    'sentinel-master-advertise': await startLossyProxy(() => cluster.planOf('n1').redis),
    'redis-advertise': await startLossyProxy(() => cluster.planOf('n1').redisCluster),
  });
  const { sentinel, redisCluster } = cluster.planOf('n1');
  const shown = PAGES_WITH_CLIENTS.flatMap((path) => blocksOf(path)).flatMap(({ text }, i) => {
    const imported = /from '(\w+)'/.exec(text)?.[1] ?? '';
    return (VERSIONS[imported] ?? []).map((version) => ({ text, imported, version, key: `once-${i}-${version}` }));
  });
  expect(shown.length).toBeGreaterThanOrEqual(6);

  const counts = shown.map(async ({ text, imported, version, key }) => {
    const [, client] = /await (\w+)\.(set|incr)\(/.exec(text) ?? [];
    const code = `${text.replace(/^await \w+\.quit.*/m, '')}
      await ${client}.incr('${key}').catch(() => undefined);
      let count;
      while (!count) count = await ${client}.get('${key}').catch(() => undefined);
      console.log('count', count);
      process.exit();`
      .replace(PORTS_ON_PAGE, `[${sentinel.split(':')[1]}]`)
      .replace('[7601, 7602, 7603]', `[${redisCluster.split(':')[1]}]`);
    const program = startProgram(cluster, code, imported, version);
    await program.waitForOutput('count');
    return `${key}: ${program.stdout.trim()}`;
  });

  expect(await Promise.all(counts)).toEqual(shown.map(({ key }) => `${key}: count 1`));
});
