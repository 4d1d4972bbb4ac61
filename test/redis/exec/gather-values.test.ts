/** Tests that a large read of strings is atomic, bounded, and fetches each value once (I220). */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { FEATURE_VERSIONS } from '../../../src/base/features.js';
import { LIMITS } from '../../../src/base/limits.js';
import { isStaged } from '../../../src/protocol/programs.js';
import { ALWAYS, NO_EXPIRY, replacement } from '../../../src/protocol/requests.js';
import type { WorkingMemory } from '../../../src/service/working-memory.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type Decoded, decodeReply, lastReply } from '../../support/redis-replies.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { waitFor } from '../../support/wait-for.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const MIB = 1024 ** 2;

let cache: EmptyCache;
let port: FakeRedisPort;
let memory: WorkingMemory;
let client: RedisSocket;
/** The key of each get, and the tier of each program. */
let requests: string[];
let pinnedCount: number;
let beforeGet: (key: string) => void | Promise<void>;

beforeEach(async () => {
  [cache, requests, pinnedCount, beforeGet] = [new EmptyCache(), [], 0, () => undefined];
  port = await FakeRedisPort.open(async (wanted) => {
    const name = wanted.type === 'get' ? Buffer.from(wanted.key).toString() : isStaged(wanted) ? 'staged' : 'step';
    requests.push(name);
    await (wanted.type === 'get' ? beforeGet(name) : undefined);
    const reply = cache.answer(wanted);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    if (reply.type !== 'pinned') return reply;
    let isHeld = true;
    pinnedCount++;
    const release = (): void => {
      if (isHeld) pinnedCount--;
      isHeld = false;
      reply.value.release();
    };
    return { ...reply, value: { parts: reply.value.parts, bytes: reply.value.bytes, release } };
  });
  memory = port.node.service.memory;
  client = await port.connect();
});
afterEach(async () => {
  await waitFor('all is released', () => pinnedCount + memory.usedBytes === 0);
  await port.close();
});

function set(key: string, letter: string, bytes = 2 * MIB): void {
  cache.answer(replacement(Buffer.from(key), Buffer.alloc(bytes, letter), NO_EXPIRY, undefined));
}

/** Shortens each value to its first letter and its length. */
function summaryOf(reply: Decoded): unknown {
  if (Array.isArray(reply)) return reply.map(summaryOf);
  return typeof reply === 'string' && !reply.startsWith('-') ? `${reply[0] ?? ''}${reply.length}` : reply;
}

const run = async (...lines: string[]): Promise<unknown> => summaryOf(await lastReply(client, ...lines));
const gets = (): string[] => requests.filter((name) => name !== 'step' && name !== 'staged');

/** Returns the function that frees the memory again. */
function fillMemory(): () => void {
  const claims = [memory.open('reply', {}), memory.open('reply', {})];
  for (const claim of claims) memory.charge(claim, memory.limitBytes / 2);
  return () => claims.forEach((claim) => memory.release(claim));
}

describe('with values of every kind', () => {
  beforeEach(async () => {
    set('large', 'l');
    set('medium', 'm', 20_000);
    set('small', 's', 10);
    set('empty', 'e', 0);
    await client.ask('RPUSH', 'list', 'x');
    requests = [];
  });

  test('an MGET fetches each larger string once, and counts each lookup once', async () => {
    const expected = [`l${2 * MIB}`, null, 'm20000', 's10', '0', null];
    expect(await run('MGET large none medium small empty list')).toEqual(expected);
    expect(requests).toEqual(['step', 'step', 'large', 'medium']);
    expect(await client.ask('INFO', 'stats')).toMatch(/keyspace_hits:5\r\nkeyspace_misses:1\r\n/);
  });

  test('so does a transaction of reads', async () => {
    const expected = [`l${2 * MIB}`, expect.stringMatching(/^-WRONGTYPE/), null, ['m20000', null]];
    expect(await run('MULTI', 'GET large', 'GET list', 'GET none', 'MGET medium list', 'EXEC')).toEqual(expected);
    expect([gets(), requests.includes('staged')]).toEqual([['large', 'medium'], false]);
  });

  test('many keys are described by a staged batch', async () => {
    const reply = await run(`MGET large${' small'.repeat(3_000)}`);
    expect(reply).toEqual([`l${2 * MIB}`, ...Array<string>(3_000).fill('s10')]);
    expect(requests).toEqual(['staged', 'large']);
  });

  test('it is staged while some node cannot describe values', async () => {
    port.cache.clusterVersion = FEATURE_VERSIONS.describedValues - 1;
    expect(await run('MGET large small')).toEqual([`l${2 * MIB}`, 's10']);
    expect(requests).toEqual(['step', 'staged']);
  });
});

describe('while the values are fetched', () => {
  beforeEach(() => ['a', 'b', 'c'].forEach((key) => set(key, 'o')));

  /** Runs the change before the first get of `c`, which follows the others. */
  function changeOnce(change: () => void): void {
    beforeGet = (key) => {
      if (key !== 'c') return;
      beforeGet = () => undefined;
      change();
    };
  }

  test('a transaction is seen whole, and only its values are fetched again', async () => {
    changeOnce(() => ['a', 'c', 'none'].forEach((key) => set(key, 'n', key === 'none' ? 1 : 2 * MIB)));
    expect(await run('MGET a b c none')).toEqual([`n${2 * MIB}`, `o${2 * MIB}`, `n${2 * MIB}`, 'n1']);
    expect(gets()).toEqual(['a', 'b', 'c', 'a', 'c']);
  });

  test('a change to a value that is here already is not seen', async () => {
    changeOnce(() => set('a', 'n'));
    expect(await run('MGET a b c')).toEqual(Array(3).fill(`o${2 * MIB}`));
  });

  test.each(['is deleted', 'becomes a list'])('a key that %s is null', async (how) => {
    changeOnce(() => {
      cache.answer({ type: 'delete', key: Buffer.from('c'), condition: ALWAYS });
      if (how !== 'is deleted') cache.run("redis.call('RPUSH', KEYS[1], 1)", { keys: ['c'] });
    });
    expect(await run('MGET a b c')).toEqual([`o${2 * MIB}`, `o${2 * MIB}`, null]);
  });

  test('a value that keeps changing is left to a staged batch', async () => {
    beforeGet = () => set('c', 'n');
    expect(await run('MGET a c')).toEqual([`o${2 * MIB}`, `n${2 * MIB}`]);
    expect([gets().filter((key) => key === 'a').length, requests.at(-1)]).toEqual([1, 'staged']);
  });

  test('values that outgrow the claim are left to a staged batch', async () => {
    changeOnce(() => set('c', 'n', 8 * MIB));
    expect(await run('MGET a b c')).toEqual([`o${2 * MIB}`, `o${2 * MIB}`, `n${8 * MIB}`]);
    expect([gets(), requests.at(-1)]).toEqual([['a', 'b', 'c'], 'staged']);
  });

  test('a failure is the reply', async () => {
    changeOnce(() => {
      throw new DcacheError('CHECKSUM_MISMATCH', 'damaged');
    });
    expect(await run('MGET a b c')).toBe('-ERR damaged');
  });

  test('a client that hangs up stops the read', async () => {
    beforeGet = () => {
      client.close();
      return waitFor('the node has noticed', () => port.server.connected.length === 0);
    };
    client.send(request('MGET', 'a', 'b', 'c'));
    await waitFor('the read has begun and ended', () => gets().length > 0 && memory.usedBytes === 0);
    expect(gets()).toEqual(['a', 'b']);
  });
});

test('nothing is fetched before there is memory for all values', async () => {
  set('a', 'o');
  const free = fillMemory();
  let claimedBytes = 0;
  beforeGet = () => void (claimedBytes = memory.usedBytes);
  client.send(request('MGET', 'a', 'a', 'a'));
  await waitFor('the read waits', () => memory.waitingCount === 1);
  expect(gets()).toEqual([]);
  free();
  expect([summaryOf(decodeReply(await client.reply())), claimedBytes]).toEqual([Array(3).fill(`o${2 * MIB}`), 6 * MIB]);
});

test('a read above the limit is refused before anything is fetched', async () => {
  set('a', 'o');
  const reply = await run(`MGET${' a'.repeat(LIMITS.maxGatheredBytes / (2 * MIB) + 1)}`);
  expect(reply).toMatch(/^-ERR the request would return \d+ bytes, more than 536870912/);
  expect(requests).toEqual(['step', 'step']);
});
