/** Tests that a large read stops once its client has hung up, and that a half-closed client gets its reply (I68 j). */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { isStaged, signalOf } from '../../../src/protocol/programs.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { HangUpWatch } from '../../../src/redis/server/hang-up-watch.js';
import type { WorkingMemory } from '../../../src/service/working-memory.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { waitFor } from '../../support/wait-for.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const NAMES: readonly string[] = Array.from({ length: 5_000 }, (_, i) => `a${i}`);
const POLL = { interval: 1 };

let cache: EmptyCache;
let port: FakeRedisPort;
let memory: WorkingMemory;
let client: RedisSocket;
/** The staged requests, which wait until the test ends them. */
let staged: { readonly request: KvRequest; readonly end: (failure?: DcacheError) => void }[];

beforeEach(async () => {
  [cache, staged] = [new EmptyCache(), []];
  port = await FakeRedisPort.open(async (wanted) => {
    const failure = await new Promise<DcacheError | undefined>((end) =>
      isStaged(wanted) ? staged.push({ request: wanted, end }) : end(undefined),
    );
    if (failure !== undefined) throw failure;
    return cache.answer(wanted);
  });
  memory = port.node.service.memory;
  client = await port.connect();
});
afterEach(() => port.close());

/** Expands `*` to many names. */
function send(lines: string): void {
  const wordsOf = (line: string): string[] => line.split(' ').flatMap((word) => (word === '*' ? NAMES : word));
  client.send(Buffer.concat(lines.split('; ').map((line) => request(...wordsOf(line)))));
}

const untilStaged = (): Promise<void> => waitFor('the request is staged', () => staged.length > 0);
const untilAborted = (): Promise<void> =>
  waitFor('the read is abandoned', () => signalOf(staged[0]!.request)?.aborted === true);

async function untilGone(): Promise<void> {
  const admin = await port.connect();
  const count = async (): Promise<number> => (await admin.ask('CLIENT', 'LIST')).split('addr=').length;
  // Each line has `addr` and `laddr`.
  await expect.poll(count, POLL).toBe(3);
}

/** Returns the function that frees the memory again. */
function fillMemory(): () => void {
  const claims = [memory.open('reply', {}), memory.open('reply', {})];
  for (const claim of claims) memory.charge(claim, memory.limitBytes / 2);
  return () => claims.forEach((claim) => memory.release(claim));
}

describe('after a client has hung up', () => {
  test.each(['MGET *', 'SUNION *', 'LRANGE l 0 -1'])('its running %s is abandoned', async (line) => {
    for (let i = 0; i < 4; i++) await client.ask('RPUSH', 'l', Buffer.alloc(LIMITS.maxTransactionBytes / 3));
    send(line);
    await untilStaged();
    client.close();
    await untilAborted();
  });

  test('its running transaction of reads is abandoned', async () => {
    for (const words of [['MULTI'], ['GET', 'k'], ['MGET', ...NAMES]]) await client.ask(...words);
    send('EXEC');
    await untilStaged();
    client.close();
    await untilAborted();
  });

  test('that is noticed although large replies have made the node stop reading', async () => {
    await client.ask('ECHO', Buffer.alloc(2 * LIMITS.maxRedisUnsentBytes));
    send('MGET *; PING');
    await untilStaged();
    client.close();
    await untilAborted();
  });

  test('a reset abandons a read whose reply may have any type', async () => {
    send('EVAL_RO return(1) 5000 *');
    await untilStaged();
    client.socket.resetAndDestroy();
    await untilAborted();
  });

  test('its reads that wait for memory are never sent, and its writes run', async () => {
    const free = fillMemory();
    send('MGET *; SET k v; MGET *; INCR n');
    await waitFor('the read waits', () => memory.waitingCount === 1);
    const onGone = vi.spyOn(HangUpWatch.prototype, 'onGone');
    client.close();
    await waitFor('the node has noticed', () => onGone.mock.calls.length > 0);
    free();
    await waitFor('the writes have run', () => cache.get('n') === '1');
    expect([cache.get('k'), staged, memory.usedBytes]).toEqual(['v', [], 0]);
  });

  test.each(['MSET *', 'MULTI; MGET *; PUBLISH channel message; EXEC'])('%s still runs', async (lines) => {
    const free = fillMemory();
    send(lines);
    await waitFor('the request waits', () => memory.waitingCount === 1);
    client.socket.resetAndDestroy();
    await untilGone();
    free();
    await untilStaged();
    expect(signalOf(staged[0]!.request)).toBeUndefined();
  });
});

describe('a half-closed client', () => {
  /** Ends the input, and lets the read end once the first byte of its reply has arrived. */
  async function repliesTo(lines: string, failure?: DcacheError): Promise<string> {
    const { bytesRead } = client.socket;
    send(lines);
    client.socket.end();
    await waitFor('the reply has begun', () => staged.length > 0 && client.socket.bytesRead > bytesRead);
    staged[0]!.end(failure);
    return client.rest();
  }

  test('gets the usual replies', async () => {
    cache.set('a0', 'v');
    expect(await repliesTo('MGET *; PING')).toBe(`*5000\r\n$1\r\nv\r\n${'$-1\r\n'.repeat(4_999)}+PONG\r\n`);
  });

  test.each([
    ['2', '*'],
    ['3', '~'],
  ])('gets a set in the form of RESP%s', async (protocol, type) => {
    await client.ask('SADD', 'a1', 'm');
    await client.ask('HELLO', protocol);
    expect(await repliesTo('SUNION *')).toBe(`${type}1\r\n$1\r\nm\r\n`);
  });

  test('gets a late error as the only element of the reply', async () => {
    const failure = new DcacheError('VALUE_TOO_LARGE', 'refused');
    expect(await repliesTo('MGET *; PING', failure)).toBe('*1\r\n-ERR refused\r\n+PONG\r\n');
  });
});
