/** Tests connections to the Redis port, in front of a fake cache that replies when the test tells it to. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { eventLoopScheduler } from '../../../src/base/scheduling/scheduler.js';
import type { KeyReply, KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import type { SlotOwners } from '../../../src/redis/client/slot-owners.js';
import { SLOW_MS } from '../../../src/service/reports/activity/slow-requests.js';
import type { Execute } from '../../support/callers.js';
import { DirectRouter } from '../../support/direct-router.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { waitFor } from '../../support/wait-for.js';

interface ReceivedRequest {
  readonly request: KvRequest;
  readonly place: () => void;
  readonly answer: (reply: KvReply) => void;
  readonly fail: (error: unknown) => void;
}

const DONE: KeyReply = { type: 'set', applied: true, version: 1, old: null };
const valueOf = (text: string): KeyReply => ({ type: 'get', value: Buffer.from(text), version: 1 });

let received: ReceivedRequest[];
let port: FakeRedisPort;
let client: RedisSocket;

const execute: Execute = (wanted, _, __, onPlaced) =>
  new Promise((answer, fail) => {
    received.push({ request: wanted, place: () => onPlaced?.(), answer, fail });
  });

beforeEach(async () => {
  received = [];
  port = await FakeRedisPort.open(execute);
  client = await port.connect();
});
afterEach(() => port.close());

const send = (...lines: string[]): void => client.send(Buffer.concat(lines.map((line) => request(...line.split(' ')))));
const arrived = (count: number): Promise<void> =>
  waitFor(`${count} requests have arrived`, () => received.length >= count);
/** Returns the types and keys of the requests so far. */
const requestedKeys = (): string[] =>
  received.map(({ request: one }) => ('key' in one ? `${one.type} ${Buffer.from(one.key).toString()}` : one.type));

describe('a pipeline', () => {
  test('is answered in request order, whatever the completion order', async () => {
    send('GET a', 'GET b', 'PING', 'GET c');
    await arrived(3);
    received[2]?.answer(valueOf('C'));
    received[1]?.answer(valueOf('B'));
    received[0]?.answer(valueOf('A'));
    const replies = [];
    for (let i = 0; i < 4; i++) replies.push(await client.reply());
    expect(replies).toEqual(['$1\r\nA\r\n', '$1\r\nB\r\n', '+PONG\r\n', '$1\r\nC\r\n']);
  });

  test('is executed although its client has reset the connection', async () => {
    send(...Array.from({ length: 500 }, (_, i) => `SET key${i} 1`));
    await arrived(1);
    expect(received.length).toBeLessThan(500);
    client.socket.resetAndDestroy();
    await waitFor('all writes have arrived', () => {
      for (const { answer } of received) answer(DONE);
      return received.length === 500;
    });
    await waitFor('the connection is released', () => port.server.connected.length === 0);
  });

  test('that takes long yields to other connections', async () => {
    const startedAtMs = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => startedAtMs + received.length);
    const iterationsWithRequests = new Set<number>();
    const check = (): void => {
      if (iterationsWithRequests.add(received.length) && received.length < 120) setImmediate(check);
    };
    client.send(Buffer.concat(Array.from({ length: 120 }, (_, i) => request('SET', `k${i}`, 'v'))));
    check();
    await arrived(120).finally(() => clock.mockRestore());
    expect([...iterationsWithRequests].some((count) => count > 0 && count < 120)).toBe(true);
  });

  test('flushes finished replies when a later request is slow', async () => {
    send('GET a', 'GET b');
    await arrived(2);
    received[0]?.answer(valueOf('A'));
    expect(await client.reply()).toBe('$1\r\nA\r\n');
    received[1]?.answer(valueOf('B'));
    expect(await client.reply()).toBe('$1\r\nB\r\n');
  });

  test('charges a command for its own time, not for that of those before it', async () => {
    const realNow = performance.now.bind(performance);
    let laterMs = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + laterMs);
    try {
      send('WATCH a', 'PING', 'INFO commandstats');
      await arrived(1);
      laterMs = 3_600_000;
      received[0]?.answer({ type: 'inspect', found: true, version: 1, valueBytes: 1, ttlMs: null, expiresAtMs: null });
      expect(await client.reply()).toBe('+OK\r\n');
      expect(await client.reply()).toBe('+PONG\r\n');
      const usecOf = (info: string, name: string): number =>
        Number(new RegExp(`${name}:.*?usec=(\\d+)`).exec(info)?.[1]);
      const info = await client.reply();
      expect(usecOf(info, 'cmdstat_watch')).toBeGreaterThan(3e9);
      expect(usecOf(info, 'cmdstat_ping')).toBeLessThan(3e9);
    } finally {
      clock.mockRestore();
    }
  });

  test('continues after a write is ordered, and not before', async () => {
    send('SET a 1', 'GET a', 'GET b', 'SET a 2');
    await arrived(2);
    expect(requestedKeys()).toEqual(['set a', 'get b']);
    received[0]?.place();
    await arrived(3);
    expect(requestedKeys()).toEqual(['set a', 'get b', 'get a']);
    received[2]?.answer(valueOf('1'));
    await arrived(4);
    expect(requestedKeys().at(-1)).toBe('set a');
  });

  test('pauses before EXEC until all earlier commands are answered', async () => {
    send('MULTI', 'SET a 1', 'GET a', 'EXEC', 'GET b');
    await arrived(1);
    expect(requestedKeys()).toEqual(['transaction a']);
    received[0]?.answer({ type: 'transaction', replies: [DONE, valueOf('1')] });
    await arrived(2);
    received[1]?.answer(valueOf('B'));
    for (const reply of ['+OK', '+QUEUED', '+QUEUED', '*2\r\n+OK\r\n$1\r\n1', '$1\r\nB']) {
      expect(await client.reply()).toBe(`${reply}\r\n`);
    }
  });
});

describe('the error reply to a failure', () => {
  test.each([
    ['SET a 1', 'OUTCOME_UNKNOWN', '-ERR outcome unknown: why'],
    ['SET a 1', 'DEADLINE_EXCEEDED', '-ERR outcome unknown: why'],
    ['GET a', 'DEADLINE_EXCEEDED', '-TRYAGAIN why'],
    ['SET a 1', 'SHUTTING_DOWN', '-TRYAGAIN why'],
    ['SET a 1', 'STORE_FULL', "-OOM command not allowed when used memory > 'maxmemory': why"],
    ['SET a 1', 'DATA_LOSS', '-ERR why'],
    ['SET a 1', 'QUARANTINED', '-ERR why'],
    ['SET a 1', 'INTERNAL_NOT_APPLIED', '-ERR why'],
  ] as const)('%s: %s', async (line, code, answer) => {
    send(line, 'PING');
    await arrived(1);
    received[0]?.fail(new DcacheError(code, 'why'));
    expect(await client.reply()).toBe(`${answer}\r\n`);
    expect(await client.reply()).toBe('+PONG\r\n');
  });

  test.each([
    [['SET a 1'], 'SHUTTING_DOWN', '-LOADING TRYAGAIN why'],
    [['GET a'], 'DEADLINE_EXCEEDED', '-LOADING TRYAGAIN why'],
    [['SET a 1'], 'OUTCOME_UNKNOWN', '-ERR outcome unknown: why'],
    [['MULTI', 'SET a 1', 'SET a 2', 'EXEC'], 'SHUTTING_DOWN', '-LOADING TRYAGAIN why'],
    [['MULTI', 'SET a 1', 'EXEC'], 'SHUTTING_DOWN', '*1\r\n-LOADING TRYAGAIN why'],
    [['MULTI', 'SET a 1', 'PUBLISH c m', 'EXEC'], 'SHUTTING_DOWN', '*2\r\n-TRYAGAIN why\r\n:0'],
    [['PUBLISH c m', 'SET a 1'], 'SHUTTING_DOWN', '-TRYAGAIN why'],
  ] as const)('is LOADING only if all that was sent may be resent: %j, %s', async (lines, code, answer) => {
    await client.ask('PING');
    send(...lines);
    await arrived(1);
    received[0]?.fail(new DcacheError(code, 'why'));
    for (let i = 1; i < lines.length; i++) await client.reply();
    expect(await client.reply()).toBe(`${answer}\r\n`);
  });

  test('a transient failure without effect is retried before the client sees it', async () => {
    const router = new DirectRouter(eventLoopScheduler, (pending) => {
      if (pending.retryCount === 0) pending.failed(new DcacheError('NO_LEADER', 'an election is in progress'));
      else pending.done(DONE);
    });
    vi.spyOn(port.cache.service.plane, 'ask').mockImplementation(router.ask.bind(router));
    send('SET a 1');
    expect(await client.reply()).toBe('+OK\r\n');
  });
});

describe('when the node stops', () => {
  test('requests in progress are answered before the connection closes', async () => {
    send('SET a 1', 'SET b 1');
    await arrived(2);
    const closed = port.server.close(10_000);
    received[1]?.answer(DONE);
    received[0]?.answer(DONE);
    expect(await client.rest()).toBe('+OK\r\n+OK\r\n');
    client.close();
    await closed;
  });

  test('a client that does not disconnect is disconnected', async () => {
    send('SET a 1');
    await arrived(1);
    await port.server.close(50);
    expect(await client.rest()).toBe('');
    received[0]?.answer(DONE);
  });
});

describe('memory', () => {
  test('that is granted to others but unused delays no value', async () => {
    const announced = [await port.connect(), await port.connect(), await port.connect()];
    for (const other of announced) {
      other.send('*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$67000000\r\nx');
      // The reply proves that the earlier requests have been read.
      await (await port.connect()).ask('PING');
    }
    client.send(request('SET', 'a', 'x'.repeat(200_000)));
    await waitFor('the value has arrived', () => received.length === 1);
    // The server did not have to free memory by disconnecting the stalled clients.
    await (await port.connect()).ask('PING');
    expect(announced.map(({ socket }) => socket.readyState)).toEqual(['open', 'open', 'open']);
  });

  test('for replies is bounded on a connection whose reply sizes are not known yet', async () => {
    client.socket.pause();
    client.send(Buffer.concat(Array.from({ length: 1_000 }, (_, i) => request('GET', `key ${i}`))));
    await arrived(1);
    await (await port.connect()).ask('PING');
    // Each may have a megabyte.
    expect(received.length).toBeLessThanOrEqual(128);
  });

  test('is not filled with replies that wait for an earlier one', async () => {
    send('GET a');
    await arrived(1);
    const echo = request('ECHO', 'x'.repeat(60_000));
    for (let i = 0; i < 2_000; i++) client.send(echo);
    const other = await port.connect();
    for (let i = 0; i < 2_000 && client.socket.writableLength > 0; i++) await other.ask('PING');
    expect(client.socket.writableLength).toBeGreaterThan(0);
  });
});

describe('at the port for cluster clients', () => {
  const [self, other] = [7601, 7602].map((at) => ({ id: String(at), host: '10.0.0.1', port: at })) as [Owner, Owner];
  type Owner = SlotOwners['self'];

  test('a request for a key of another node is redirected, except within a transaction', async () => {
    const clusterPort = await FakeRedisPort.open(
      (wanted) =>
        Promise.resolve(wanted.type === 'transaction' ? { type: 'transaction', replies: [DONE, DONE] } : DONE),
      undefined,
      { self, byPartition: [other], epoch: 1 },
    );
    const one = await clusterPort.connect();
    expect(await one.ask('SET', 'a', '1')).toBe('-MOVED 15495 10.0.0.1:7602\r\n');
    const transaction = [['MULTI'], ['SET', 'a', '1'], ['SET', 'a', '2'], ['EXEC']];
    const replies = [];
    for (const words of transaction) replies.push(await one.ask(...words));
    expect(replies).toEqual(['+OK\r\n', '+QUEUED\r\n', '+QUEUED\r\n', '*2\r\n+OK\r\n+OK\r\n']);

    expect(await one.ask('SELECT', '0')).toBe('+OK\r\n');
    expect(await one.ask('SELECT', '1')).toBe('-ERR SELECT is not allowed in cluster mode\r\n');
    expect(await one.ask('CONFIG', 'GET', 'cluster-enabled')).toContain('yes');
    expect(await one.ask('CLUSTER', 'LINKS')).toBe('*0\r\n');
    await clusterPort.close();
  });
});

test('the slow log names the command, its key and the client', async () => {
  const realNow = performance.now.bind(performance);
  let laterMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => realNow() + laterMs);
  const slow = await FakeRedisPort.open(() => {
    laterMs = 2 * SLOW_MS;
    return Promise.resolve(valueOf('x'));
  });
  const one = await slow.connect();
  await one.ask('CLIENT', 'SETNAME', 'web');
  await one.ask('GETRANGE', 'a', '0', '1');
  clock.mockRestore();
  expect(await one.ask('SLOWLOG', 'GET', '1')).toMatch(
    /getrange\r\n\$1\r\na\r\n\$\d+\r\n127\.0\.0\.1:\d+\r\n\$3\r\nweb\r\n$/,
  );
  await slow.close();
});

test('CLIENT LIST reports the idle time of a client', async () => {
  const silent = await port.connect();
  const startMs = Math.ceil(performance.now());
  const clock = vi.spyOn(performance, 'now').mockReturnValue(startMs);
  try {
    await silent.ask('PING');
    clock.mockReturnValue(startMs + 3_600_000);
    const ids = (await client.ask('CLIENT', 'LIST')).match(/id=\d+ .* idle=\d+/g)?.map((line) => line.split(' '));
    expect(ids?.map((words) => words.at(-1))).toEqual(['idle=0', 'idle=3600']);
  } finally {
    clock.mockRestore();
  }
});
