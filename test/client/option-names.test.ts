/** Tests options that JavaScript applications carry over from other libraries. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';

type Loose = Record<string, (...args: unknown[]) => Promise<unknown>>;

let node: FakeNode;
let client: DcacheClient;
let loose: Loose;

beforeEach(async () => {
  node = await FakeNode.start(mapAnswers());
  client = new DcacheClient({ endpoints: [node.address] });
  loose = client as unknown as Loose;
});

afterEach(async () => {
  await client.close();
  await node.kill();
});

const refused: [method: string, args: unknown[], message: RegExp][] = [
  ['set', ['k', 'v', { ttl: 60 }], /"ttl"; use ttlMs/],
  ['set', ['k', 'v', { EX: 60 }], /"EX"; use ttlMs/],
  ['set', ['k', 'v', { PX: 60 }], /"PX"; use ttlMs/],
  ['set', ['k', 'v', { expiration: { type: 'EX', value: 10 } }], /"expiration"; use ttlMs/],
  ['set', ['k', 'v', { NX: true }], /"NX"; use nx: true/],
  ['set', ['k', 'v', { condition: 'NX' }], /"condition"; use nx: true/],
  ['set', ['k', 'v', { KEEPTTL: true }], /use keepTtl/],
  ['set', ['k', 'v', { whatever: 1 }], /"whatever"; the options are timeoutMs/],
  ['set', ['k', 'v', 1000], /a number was passed instead of an options object/],
  ['set', ['k', 'v', 'EX', 10], /a string was passed/],
  ['set', ['k', 'v', null], /null was passed/],
  ['set', ['k', 'v', () => undefined], /the method returns a promise/],
  ['delete', ['k', null], /null was passed/],
  ['expire', ['k', 1000, null], /null was passed/],
  ['get', ['k', () => undefined], /the method returns a promise/],
  ['get', ['k', { timeout: 100 }], /"timeout"; use timeoutMs/],
  ['increment', ['n', 1, { ttlMs: 1000 }], /increment does not take ttlMs; call expire/],
  ['increment', ['n', 1, 60], /a number was passed/],
  ['expire', ['k', 1000, { nx: true }], /expire does not take nx/],
  ['set', ['k', 'v', { nx: 1 }], /nx is a number; it must be true or false/],
  ['set', ['k', 'v', { keepTtl: 'yes' }], /keepTtl is a string/],
  ['set', ['k', 'v', { ttlMs: '60' }], /TTL/],
  ['delete', ['k', { ifVersion: '1' }], /version/],
  ['expire', ['k', 1000, { onlyIf: 'GT' }], /longer/],
  ['get', ['k', { signal: new AbortController() }], /must be an AbortSignal/],
  ['flush', [{ prefix: null }], /prefix is null/],
  ['flush', ['session:'], /like { prefix/],
  ['flush', [1], /a number was passed/],
  ['flush', [{ ifVersion: 1 }], /flush does not take ifVersion/],
  ['getOrSet', ['k', () => 'v', { xx: true }], /getOrSet does not take xx/],
  ['mset', [['key', 'value']], /an entry is a string; it must be \[key, value]/],
  ['mset', [[{ key: 'k', value: 'v' }]], /an entry is an object/],
  ['mset', [[null]], /an entry is null/],
  ['mset', [[['k', 'v']], { ttl: 1 }], /"ttl"; use ttlMs/],
  ['mget', [['k'], { timeout: 1 }], /"timeout"; use timeoutMs/],
  ['getOrSet', ['k', () => 'v', { ttl: 1 }], /"ttl"; use ttlMs/],
  ['getOrSet', ['k', () => 'v', 60], /a number was passed/],
];

test.each(refused)('%s(...%j) is refused, and nothing is sent', async (method, args, message) => {
  const answer = loose[method]?.call(client, ...args);
  await expect(answer).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(message) as string,
  });
  expect(node.received).toEqual([]);
});

test('harmless options are still accepted: those of other methods, undefined ones and array indexes', async () => {
  const shared = { ttlMs: 60_000, timeoutMs: 5_000, getOld: undefined, ttl: undefined };
  await client.set('a', '1', shared);
  expect(await client.get('a', shared)).toBe('1');
  const answers = ['a', 'b'].map((...given) => client.get(...(given as unknown as [string])));
  expect(await Promise.all(answers)).toEqual(['1', undefined]);
});

describe('a client', () => {
  const wrong: [options: unknown, message: RegExp][] = [
    [{ host: 'cache.example', port: 7101 }, /"host"; use endpoints/],
    [{ port: 7101 }, /"port"; use endpoints/],
    [{ url: 'redis://cache.example' }, /is for a Redis port/],
    [{ url: 'dcache://a', endpoints: ['b:1'] }, /endpoints must be omitted/],
    [{ url: 'dcaches://a', tls: false }, /tls must be on/],
    [{ keyPrefix: 1 }, /keyPrefix must be/],
    [{ defaultTtlMs: '60' }, /defaultTtlMs must be an integer/],
    [{ retryUnknownWrites: 'false' }, /true or false/],
    [{ timeout: 100 }, /"timeout"; use timeoutMs/],
    [{ ttl: 100 }, /"ttl"; use defaultTtlMs/],
    [{ username: 'shop', password: 'secret' }, /"username"; use user and password/],
    [{ db: 1 }, /"db"; the options are endpoints/],
    ['cache.example:7101', /must begin with dcache:/],
    [7101, /a number was passed/],
    [{ endpoints: 'cache.example:7101' }, /endpoints is a string; it must be an array/],
    [{ codec: JSON }, /codec/],
  ];
  test.each(wrong)('with %j is refused', (options, message) => {
    const make = (): DcacheClient => new DcacheClient(options as object);
    expect(make).toThrow(
      expect.objectContaining({ code: 'CONFIG_INVALID', message: expect.stringMatching(message) as string }),
    );
  });
});
