/**
 * Runs the JavaScript settings of docs/guides/client-failover.md with each supported client version, and makes their
 * master fail.
 */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Child } from '../support/child.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';

const ROOT = join(import.meta.dirname, '../..');
const PORTS_ON_PAGE = '[7701, 7702, 7703]';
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

function startExamples(cluster: ProcessCluster): Child[] {
  const ports = [...cluster.plans.values()].map(({ sentinel }) => sentinel.split(':')[1]);
  return examples.flatMap(({ code, imported }) =>
    (VERSIONS[imported] ?? []).map((version) => {
      const folder = join(cluster.folder, version);
      mkdirSync(join(folder, 'node_modules'), { recursive: true });
      symlinkSync(join(ROOT, 'node_modules', version), join(folder, 'node_modules', imported));
      const program = join(folder, 'example.mjs');
      writeFileSync(program, code.replace(PORTS_ON_PAGE, `[${ports.join(', ')}]`) + WRITE_LOOP);
      return cluster.spawn(version, [], {}, program);
    }),
  );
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
