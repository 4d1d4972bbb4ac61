/** Tests clients that block waiting for elements. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { eventLoopScheduler } from '../../../../src/base/scheduling/scheduler.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { isScripted } from '../../../../src/protocol/programs.js';
import { decodeProgram } from '../../../../src/redis/program/program.js';
import { Access } from '../../../../src/service/access.js';
import { DirectRouter } from '../../../support/direct-router.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import type { RedisSocket } from '../../../support/redis-socket.js';
import { waitFor } from '../../../support/wait-for.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

let port: FakeRedisPort;
let worker: RedisSocket;
let other: RedisSocket;
/** Delays a request, or makes it fail. */
let intercept: (request: KvRequest) => Promise<void> | undefined;

beforeEach(async () => {
  intercept = () => undefined;
  port = await FakeRedisPort.open(async (request): Promise<KvReply> => {
    await intercept(request);
    return cache.answer(request);
  });
  const cache = new EmptyCache(undefined, port.watch);
  [worker, other] = [await port.connect(), await port.connect()];
});

afterEach(() => port.close());

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const popped = (key: string, element: string): string => `*2\r\n${bulk(key)}${bulk(element)}`;

/** Unlike a first attempt, the pop of a woken client yields to no other client. */
function isWokenPop(request: KvRequest): boolean {
  if (!isScripted(request)) return false;
  const list = decodeProgram(request.script.program);
  return 'commands' in list && String(list.commands[0]?.[0]) === 'blpop' && list.yields === undefined;
}

async function untilWaiting(count: number): Promise<void> {
  while (!(await other.ask('INFO', 'clients')).includes(`blocked_clients:${count}\r\n`));
}

test('a client blocks until one of its lists is non-empty, and pops from the first', async () => {
  const taken = worker.ask('BLPOP', 'a', 'b', '0');
  await untilWaiting(1);
  expect(await other.ask('RPUSH', 'b', '1', '2')).toBe(':2\r\n');
  expect(await taken).toBe(popped('b', '1'));
  expect(await other.ask('LRANGE', 'b', '0', '-1')).toBe(`*1\r\n${bulk('2')}`);
});

test('a client waits for members of sorted sets', async () => {
  const popped = worker.ask('BZPOPMIN', 'a', 'b', '0');
  await untilWaiting(1);
  expect(await other.ask('ZADD', 'b', '2', 'y', '1', 'x')).toBe(':2\r\n');
  expect(await popped).toBe(`*3\r\n${bulk('b')}${bulk('x')}${bulk('1')}`);
  const several = worker.ask('BZMPOP', '0', '1', 'c', 'MAX', 'COUNT', '5');
  await untilWaiting(1);
  expect(await other.ask('ZUNIONSTORE', 'c', '1', 'b')).toBe(':1\r\n');
  expect(await several).toBe(`*2\r\n${bulk('c')}*1\r\n*2\r\n${bulk('y')}${bulk('2')}`);
});

test('the longest-waiting client is served first, and each element goes to one client', async () => {
  const last = await port.connect();
  const first = worker.ask('BRPOP', 'jobs', '0');
  await untilWaiting(1);
  const second = last.ask('BRPOP', 'jobs', '0');
  await untilWaiting(2);
  await other.ask('LPUSH', 'jobs', '1', '2');
  expect([await first, await second]).toEqual([popped('jobs', '1'), popped('jobs', '2')]);
  expect(await other.ask('EXISTS', 'jobs')).toBe(':0\r\n');
});

test('only one element is popped when two lists are pushed to simultaneously', async () => {
  const taken = worker.ask('BLPOP', 'a', 'b', '0');
  await untilWaiting(1);
  await other.ask('MULTI');
  await other.ask('RPUSH', 'a', '1');
  await other.ask('RPUSH', 'b', '2');
  expect(await other.ask('EXEC')).toBe('*2\r\n:1\r\n:1\r\n');
  expect(await taken).toBe(popped('a', '1'));
  expect(await other.ask('LLEN', 'b')).toBe(':1\r\n');
});

test('scripts, moves and renames also wake blocked clients', async () => {
  const pushes = [
    ['EVAL', "return redis.call('RPUSH', KEYS[1], 'x')", '1', 'a'],
    ['EVAL', "return redis.call('RPUSH', string.char(97), 'x')", '0'],
    ['LMOVE', 'full', 'a', 'LEFT', 'LEFT'],
    ['RENAME', 'full', 'a'],
  ];
  for (const push of pushes) {
    await other.ask('DEL', 'full');
    await other.ask('RPUSH', 'full', 'x');
    const popped = worker.ask('BLMOVE', 'a', 'done', 'LEFT', 'RIGHT', '0');
    await untilWaiting(1);
    await other.ask(...push);
    expect(await popped).toBe(bulk('x'));
  }
  expect(await other.ask('LLEN', 'done')).toBe(':4\r\n');
});

test('nothing is popped for a disconnected client', async () => {
  worker.send('*3\r\n$5\r\nBLPOP\r\n$1\r\na\r\n$1\r\n0\r\n');
  await untilWaiting(1);
  worker.close();
  await untilWaiting(0);
  await other.ask('RPUSH', 'a', 'kept');
  expect(await other.ask('LRANGE', 'a', '0', '-1')).toBe(`*1\r\n${bulk('kept')}`);
});

test('a wait ends at its timeout, and when another client unblocks it', async () => {
  expect(await worker.ask('BLPOP', 'a', '0.01')).toBe('*-1\r\n');
  const id = (await worker.ask('CLIENT', 'ID')).slice(1, -2);
  const blocked = worker.ask('BLPOP', 'a', '0');
  await untilWaiting(1);
  expect(await other.ask('CLIENT', 'UNBLOCK', id, 'ERROR')).toBe(':1\r\n');
  expect(await blocked).toBe('-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n');
  expect(await other.ask('CLIENT', 'UNBLOCK', id)).toBe(':0\r\n');
  const closed = worker.ask('BLPOP', 'a', '0');
  await untilWaiting(1);
  void port.server.close(1_000);
  await expect(closed).rejects.toThrow('the connection ended');
});

test('every reader of a stream gets an entry, but only one consumer of a group', async () => {
  const [reader, consumer, second] = [await port.connect(), await port.connect(), await port.connect()];
  await other.ask('XGROUP', 'CREATE', 's', 'g', '$', 'MKSTREAM');
  const first = consumer.ask('XREADGROUP', 'GROUP', 'g', 'a', 'BLOCK', '0', 'STREAMS', 's', '>');
  await untilWaiting(1);
  const next = second.ask('XREADGROUP', 'GROUP', 'g', 'b', 'BLOCK', '0', 'STREAMS', 's', '>');
  await untilWaiting(2);
  const read = [reader, worker].map((client) => client.ask('XREAD', 'BLOCK', '0', 'STREAMS', 's', '$'));
  await untilWaiting(4);
  await other.ask('XADD', 's', '1-0', 'f', 'v');
  const entry = `*1\r\n*2\r\n${bulk('s')}*1\r\n*2\r\n${bulk('1-0')}*2\r\n${bulk('f')}${bulk('v')}`;
  expect([await first, ...(await Promise.all(read))]).toEqual([entry, entry, entry]);
  await other.ask('XADD', 's', '2-0', 'f', 'v');
  expect(await next).toBe(entry.replace('1-0', '2-0'));
  const last = consumer.ask('XREADGROUP', 'GROUP', 'g', 'a', 'BLOCK', '0', 'STREAMS', 's', '>');
  await untilWaiting(1);
  await other.ask('DEL', 's');
  expect(await last).toBe("-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option\r\n");
});

test('commands pipelined after it run afterwards, and it never blocks in a transaction', async () => {
  worker.send('*3\r\n$5\r\nBLPOP\r\n$1\r\na\r\n$1\r\n0\r\n*2\r\n$4\r\nLLEN\r\n$1\r\na\r\n');
  await untilWaiting(1);
  await other.ask('RPUSH', 'a', '1', '2');
  expect([await worker.reply(), await worker.reply()]).toEqual([popped('a', '1'), ':1\r\n']);
  await other.ask('MULTI');
  await other.ask('BLPOP', 'none', '0');
  await other.ask('BLPOP', 'a', '0');
  expect(await other.ask('EXEC')).toBe(`*2\r\n*-1\r\n${popped('a', '2')}`);
});

test('a key of another type counts as empty, even if that type has blocking commands too', async () => {
  const taken = worker.ask('BLPOP', 'jobs', '0');
  await untilWaiting(1);
  await other.ask('ZADD', 'jobs', '1', 'member');
  await other.ask('DEL', 'jobs');
  await other.ask('RPUSH', 'jobs', 'element');
  expect(await taken).toBe(popped('jobs', 'element'));
  const either = worker.ask('BLPOP', 'jobs', 'others', '0');
  await untilWaiting(1);
  await other.ask('SET', 'jobs', 'text');
  await other.ask('RPUSH', 'others', 'element');
  expect(await either).toBe(popped('others', 'element'));
});

test('a waiting client that loses its permission for the key gets an error', async () => {
  const access = new Access();
  const user = { name: 'default', role: 'write', passwords: [], needsNoPassword: true } as const;
  access.setUsers([{ ...user, prefixes: [] }]);
  const cache = new EmptyCache();
  const guarded = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)), access);
  try {
    const client = await guarded.connect();
    const popped = client.ask('BLPOP', 'bank:1', '0');
    const watcher = await guarded.connect();
    while (!(await watcher.ask('INFO', 'clients')).includes('blocked_clients:1\r\n'));
    access.setUsers([{ ...user, prefixes: [Buffer.from('shop:')] }]);
    expect(await popped).toMatch(/^-NOPERM/);
  } finally {
    await guarded.close();
  }
});

test('a later client leaves the elements that waiting clients need, and takes the rest', async () => {
  const first = worker.ask('BLPOP', 'jobs', '0');
  await untilWaiting(1);
  let resume = (): void => undefined;
  const held = new Promise<void>((resolve) => (resume = resolve));
  intercept = (request) => (isWokenPop(request) ? held : undefined);
  await other.ask('RPUSH', 'jobs', '1', '2');
  const late = await port.connect();
  expect(await late.ask('BLPOP', 'jobs', '0')).toBe(popped('jobs', '1'));
  const second = late.ask('BLPOP', 'jobs', '0');
  await untilWaiting(2);
  resume();
  expect(await first).toBe(popped('jobs', '2'));
  await other.ask('RPUSH', 'jobs', '3');
  expect(await second).toBe(popped('jobs', '3'));
});

test('a client blocks although its key is unavailable, and does not get a false empty reply', async () => {
  await other.ask('RPUSH', 'jobs', '1');
  intercept = () => Promise.reject(new DcacheError('SHUTTING_DOWN', 'it stops'));
  expect(await worker.ask('BLPOP', 'jobs', '0.001')).toBe('-LOADING TRYAGAIN it stops\r\n');
  const taken = worker.ask('BLPOP', 'jobs', '0');
  await untilWaiting(1);
  intercept = () => undefined;
  expect(await taken).toBe(popped('jobs', '1'));
});

test('a pop with an unknown outcome closes its connection', async () => {
  intercept = () => Promise.reject(new DcacheError('OUTCOME_UNKNOWN', 'the link broke'));
  await expect(worker.ask('BLPOP', 'jobs', '0')).rejects.toThrow('the connection ended');
});

test('earlier writes are answered before a blocked command closes the connection', async () => {
  let resume: (() => void) | undefined;
  let hasPopFailed = false;
  intercept = ({ type }) => {
    if (type === 'set') return new Promise((resolve) => (resume = resolve));
    hasPopFailed = true;
    return Promise.reject(new DcacheError('OUTCOME_UNKNOWN', 'the link broke'));
  };
  worker.send('SET a 1\r\nBLPOP jobs 0\r\nPING\r\n');
  await waitFor('the write is in flight', () => resume !== undefined);
  await other.ask('PING');
  expect(hasPopFailed).toBe(false);
  resume?.();
  expect(await worker.reply()).toBe('+OK\r\n');
  await expect(worker.reply()).rejects.toThrow('the connection ended');
});

test('a pop that is in flight when the wait times out delivers its element', async () => {
  let resume: (() => void) | undefined;
  intercept = (request) => (isWokenPop(request) ? new Promise((resolve) => (resume = resolve)) : undefined);
  const id = (await worker.ask('CLIENT', 'ID')).slice(1, -2);
  const taken = worker.ask('BLPOP', 'jobs', '0');
  await untilWaiting(1);
  (await port.connect()).send('RPUSH jobs 1\r\n');
  await waitFor('the pop is in flight', () => resume !== undefined);
  other.send(`PING\r\nCLIENT UNBLOCK ${id} TIMEOUT\r\n`);
  await other.reply();
  resume?.();
  expect([await taken, await other.reply()]).toEqual([popped('jobs', '1'), ':0\r\n']);
});

test('a blocked client still receives published messages', async () => {
  await worker.ask('HELLO', '3');
  await worker.ask('SUBSCRIBE', 'news');
  worker.send('BLPOP jobs 0\r\n');
  await untilWaiting(1);
  await other.ask('PUBLISH', 'news', 'hello');
  expect(await worker.reply()).toContain('hello');
});

test('a check of a list whose reply is lost is repeated', async () => {
  const { plane } = port.cache.service;
  const ask = plane.ask.bind(plane);
  const router = new DirectRouter(eventLoopScheduler, (pending) =>
    ask(pending.request, pending.timeoutMs, false, {
      onReply: (reply) => pending.done(reply),
      onFailure: (error) => pending.failed(error),
    }),
  );
  vi.spyOn(plane, 'ask').mockImplementation(router.ask.bind(router));
  intercept = () => {
    intercept = () => undefined;
    return Promise.reject(new DcacheError('OUTCOME_UNKNOWN', 'the link broke'));
  };
  expect(await worker.ask('LRANGE', 'jobs', '0', '-1')).toBe('*0\r\n');
});

test('a node may disconnect workers instead of sending cluster errors, but not for their own mistakes', async () => {
  port.node.disconnectsOnFailure = true;
  expect(await worker.ask('LPOP', 'jobs', 'many')).toMatch(/^-ERR/);
  intercept = () => Promise.reject(new DcacheError('OUTCOME_UNKNOWN', 'the link broke'));
  await worker.ask('MULTI');
  await worker.ask('SET', 'a', '1');
  await expect(worker.ask('EXEC')).rejects.toThrow('the connection ended');
});

test('the readers of a stream share one read for each protocol', async () => {
  const readers = await Promise.all(Array.from({ length: 40 }, () => port.connect()));
  for (const reader of readers.slice(20)) await reader.ask('HELLO', '3');
  const replies = readers.map((reader) => reader.ask('XREAD', 'BLOCK', '0', 'STREAMS', 'feed', '0'));
  await untilWaiting(40);
  let requests = 0;
  intercept = () => void requests++;
  await other.ask('XADD', 'feed', '1-1', 'f', 'v');
  for (const [i, reply] of replies.entries()) expect(await reply).toMatch(i < 20 ? /^\*1.*1-1/s : /^%1.*1-1/s);
  // Readers whose first wake-up is still in progress form further groups.
  expect(requests).toBeLessThan(20);
});

test.each([
  ['BRPOP a b 0.05', 'RPUSH b job'],
  ['BZPOPMIN a b 0.05', 'ZADD b 1 job'],
  ['XREAD BLOCK 50 STREAMS s 0', 'XADD s * job 1'],
  ['XREADGROUP GROUP g NAME BLOCK 50 STREAMS s >', 'XADD s * job 1'],
])('idle workers that repeat %s share their requests, and are served by %s', async (poll, push) => {
  await other.ask('XGROUP', 'CREATE', 's', 'g', '0', 'MKSTREAM');
  const workers = await Promise.all(Array.from({ length: 40 }, () => port.connect()));
  const pollAll = (): Promise<string[]> =>
    Promise.all(workers.map((each, i) => each.ask(...poll.replace('NAME', `worker${i}`).split(' '))));
  // The first round registers the workers, and so does one after a stall of the machine.
  for (let requests = Infinity; requests >= 10;) {
    await other.ask('XGROUP', 'DELCONSUMER', 's', 'g', 'worker39');
    requests = 0;
    intercept = () => void requests++;
    expect(new Set(await pollAll())).toEqual(new Set(['*-1\r\n']));
  }
  expect((await other.ask('XINFO', 'CONSUMERS', 's', 'g')).includes('worker39')).toBe(poll.includes('NAME'));
  await worker.ask(...push.split(' '));
  const replies = await pollAll();
  expect(replies.filter((reply) => reply.includes('job'))).toHaveLength(poll.startsWith('XREAD ') ? 40 : 1);
});
