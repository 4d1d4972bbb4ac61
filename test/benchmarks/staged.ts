/**
 * `npm run bench -- staged [ecc|raft] [PATTERN]` sends batches of 50 MB, and elements of 16 MiB, to three new nodes each.
 * It measures the longest GET of unrelated keys meanwhile, and the largest growth of a node's resident memory.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Redis } from 'ioredis';
import { startDcache } from './redis/systems.js';
import { statusBytes, probeDuring } from './shared/bystander.js';

const MB = 1e6;
const ELEMENT_BYTES = 16 * 1024 ** 2;
const [mode = 'ecc', pattern = ''] = process.argv.slice(2);

const encode = (words: readonly string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
const times = <Item>(count: number, make: (i: number) => Item): Item[] =>
  Array.from({ length: count }, (_, i) => make(i));
const sets = (count: number): string[][] => [
  ['MULTI'],
  ...times(count, (i) => ['SET', `key:${i}`, 'v'.repeat((50 * MB) / count)]),
  ['EXEC'],
];

const BATCHES: Readonly<Record<string, () => string[][]>> = {
  'MULTI with 1,000 SETs': () => sets(1_000),
  'MULTI with 50,000 SETs': () => sets(50_000),
  'RPUSH of 50,000 elements': () => [['RPUSH', 'key:0', ...times(50_000, () => 'v'.repeat(1_000))]],
  'HSET and HGET of 16 MiB': () => [
    ['HSET', 'key:0', 'field', 'v'.repeat(ELEMENT_BYTES)],
    ['HGET', 'key:0', 'field'],
  ],
  'ZADD of 16 MiB': () => [['ZADD', 'key:0', '1', 'v'.repeat(ELEMENT_BYTES)]],
};

/** Sends encoded commands, and resolves when their effects are visible. Parsing the replies would delay the GETs. */
async function send(port: number, bytes: Buffer): Promise<void> {
  const socket = connect(port, '127.0.0.1').setEncoding('latin1');
  await once(socket, 'connect');
  socket.write(bytes);
  socket.write(encode(['DBSIZE']) + encode(['QUIT']));
  for await (const chunk of socket) {
    const error = /^-.*/m.exec(String(chunk));
    if (error !== null) throw new Error(error[0]);
  }
}

for (const [name, commands] of Object.entries(BATCHES).filter(([each]) => new RegExp(pattern).test(each))) {
  const bytes = Buffer.from(commands().map(encode).join(''), 'latin1');
  const system = await startDcache(mode === 'raft' ? 'raft' : 'ecc');
  const port = system.endpoints[0]?.port ?? 0;
  const bystander = new Redis(port, '127.0.0.1');
  try {
    for (let i = 0; i < 1_000; i++) await bystander.get(`other:${i}`);
    const before = system.pids.map((pid) => statusBytes(pid, 'VmRSS'));
    const startMs = performance.now();
    const [, latenciesMs] = await probeDuring(bystander, 2, send(port, bytes));
    const growth = system.pids.map((pid, i) => ((statusBytes(pid, 'VmHWM') - (before[i] ?? 0)) / MB).toFixed(0));
    const tookMs = (performance.now() - startMs).toFixed(0);
    console.log(
      `${name}: ${tookMs} ms; longest GET ${latenciesMs.at(-1)?.toFixed(0)} ms; nodes grew by ${growth.join(', ')} MB`,
    );
  } finally {
    bystander.disconnect();
    await system.stop();
  }
}
