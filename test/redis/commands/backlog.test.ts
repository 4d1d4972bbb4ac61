/** Tests that consumers make progress with any backlog: standalone, in transactions and in scripts. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type Decoded, lastReply, pipeline, scalarsOf } from '../../support/redis-replies.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let cache: EmptyCache;
let port: FakeRedisPort;
let client: RedisSocket;
/** Is called before each request, and may throw. */
let onRequest: (request: KvRequest) => void;

beforeEach(async () => {
  cache = new EmptyCache();
  onRequest = () => undefined;
  port = await FakeRedisPort.open(async (request) => {
    await Promise.resolve();
    onRequest(request);
    return cache.answer(request);
  });
  client = await port.connect();
  await client.ask('SELECT', '9');
});
afterEach(() => port.close());

type Type = 'list' | 'set' | 'zset' | 'stream';
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

/** Fills key `q` with elements that begin with `#` and their number. */
async function fill(type: Type, count: number, bytes: number): Promise<void> {
  const perCommand = type === 'stream' ? 1 : Math.min(500, Math.ceil(100_000 / bytes));
  const commands = numbers(Math.ceil(count / perCommand)).map((n) => {
    const own = numbers(Math.min(perCommand, count - n * perCommand)).map((i) => n * perCommand + i);
    const words = own.flatMap((i) => [...(type === 'zset' ? [String(i)] : []), `#${i} `.padEnd(bytes, '.')]);
    const head = { list: 'RPUSH q', set: 'SADD q', zset: 'ZADD q', stream: `XADD q ${n + 1}-1 f` }[type];
    return [...head.split(' '), ...words];
  });
  for (let at = 0; at < commands.length; at += 500) elementsOf(await pipeline(client, commands.slice(at, at + 500)));
  if (type === 'stream') await client.ask('XGROUP', 'CREATE', 'q', 'g', '0');
}

/** The numbers of the elements in a reply. An error fails the test. */
function elementsOf(reply: Decoded): number[] {
  const texts = scalarsOf(reply).filter((each) => typeof each === 'string');
  expect(texts.filter((text) => text.startsWith('-'))).toEqual([]);
  return texts.filter((text) => text.startsWith('#')).map((text) => Number.parseInt(text.slice(1, 12)));
}

const CONTEXTS = {
  'by itself': (line: string) => lastReply(client, line),
  'in MULTI': (line: string) => lastReply(client, 'MULTI', line, 'EXISTS q', 'EXEC'),
  'after WATCH': (line: string) => lastReply(client, 'WATCH q', 'MULTI', line, 'EXISTS q', 'EXEC'),
  'in a script': (line: string) =>
    lastReply(client, ['EVAL', 'return redis.call(unpack(ARGV))', '1', 'q', ...line.split(' ')]),
};

/** Repeats a command until it returns no elements. */
async function drain(next: (taken: number) => Promise<Decoded>): Promise<number[]> {
  let all: number[] = [];
  for (let some = elementsOf(await next(0)); some.length > 0; some = elementsOf(await next(all.length)))
    all = all.concat(some);
  return all;
}

const ascending = (a: number, b: number): number => a - b;

describe.each(Object.entries(CONTEXTS))('%s', (_, run) => {
  test.each([
    ['list', 'LPOP q 100'],
    ['list', 'BLMPOP 1 2 none q LEFT COUNT 100'],
    ['set', 'SPOP q 100'],
    ['zset', 'ZPOPMIN q 100'],
    ['stream', 'XREADGROUP GROUP g c STREAMS q >'],
  ] as const)('2 MB of a %s are returned in one reply: %s', async (type, line) => {
    await fill(type, 100, 20_000);
    expect(elementsOf(await run(line)).sort(ascending)).toEqual(numbers(100));
  });

  test('2 MB of pending entries are reread and claimed in one command', async () => {
    await fill('stream', 100, 20_000);
    await client.ask('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'q', '>');
    const ids = numbers(100).map((i) => `${i + 1}-1`);
    for (const line of [
      'XREADGROUP GROUP g c STREAMS q 0',
      'XAUTOCLAIM q g d 0 0',
      `XCLAIM q g e 0 ${ids.join(' ')}`,
    ]) {
      expect(elementsOf(await run(line))).toEqual(numbers(100));
    }
  });
});

test.each(['after WATCH', 'in a script'] as const)(
  '%s a list with more elements than one step pops is drained in order',
  async (context) => {
    await fill('list', 201_000, 1);
    expect(await drain(() => CONTEXTS[context]('LPOP q 1000000'))).toEqual(numbers(201_000));
  },
);

test.each([
  ['list', 'RPOP q', '2', 201_000, 1],
  ['list', 'BLMPOP 1 2 none q RIGHT COUNT', '3', 201_000, 1],
  ['set', 'SPOP q', '3', 1_500, 6_000],
  ['zset', 'ZPOPMAX q', '2', 1_500, 6_000],
  ['zset', 'ZMPOP 2 none q MAX COUNT', '3', 1_500, 6_000],
] as const)(
  'a pop of a %s that exceeds one step returns its whole count: %s, RESP%s',
  async (type, line, protocol, count, bytes) => {
    await fill(type, count, bytes);
    await client.ask('HELLO', protocol);
    let requests = 0;
    onRequest = () => void requests++;
    const popped = elementsOf(await lastReply(client, `${line} ${count - 10}`));
    expect(requests).toBe(2);
    if (type === 'set') expect(new Set(popped).size).toBe(count - 10);
    else expect(popped).toEqual(numbers(count).slice(10).reverse());
    expect(await lastReply(client, `${{ list: 'LLEN', set: 'SCARD', zset: 'ZCARD' }[type]} q`)).toBe(10);
  },
);

test('SPOP takes a member of a set of a few large ones', async () => {
  await fill('set', 2, 600_000);
  expect((await drain(() => lastReply(client, 'SPOP q'))).sort(ascending)).toEqual([0, 1]);
});

test.each([
  [12_000, 10],
  [90, 400_000],
])(
  '%i entries of %i bytes are delivered, read again, claimed and dropped with their consumer',
  async (count, bytes) => {
    await fill('stream', count, bytes);
    expect(await drain(() => lastReply(client, 'XREADGROUP GROUP g c BLOCK 1 STREAMS q >'))).toEqual(numbers(count));
    expect(await drain((taken) => lastReply(client, `XREADGROUP GROUP g c STREAMS q ${taken}-1`))).toEqual(
      numbers(count),
    );
    expect(await drain((taken) => lastReply(client, `XAUTOCLAIM q g d 0 ${taken + 1} COUNT 1000000`))).toEqual(
      numbers(count),
    );
    expect(await pipeline(client, ['XGROUP DELCONSUMER q g d', 'XPENDING q g'])).toEqual([
      count,
      [0, null, null, null],
    ]);
  },
);
