/** Tests how a connection sends the consecutive sets of a pipeline (I157), in front of a fake cache with one partition. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheError, internalFailure } from '../../../src/base/errors.js';
import { keyIn } from '../../../src/protocol/databases.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { type BulkSet, isBulkSet, type KvRequest } from '../../../src/protocol/requests.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { waitFor } from '../../support/wait-for.js';

interface Received {
  readonly request: KvRequest;
  readonly place: () => void;
  readonly answer: (reply?: KvReply) => void;
  readonly fail: (error: unknown) => void;
}

const DONE = { type: 'set', applied: true, version: 1, old: null } as const;
const OK = '+OK\r\n';
const FULL = new DcacheError('STORE_FULL', 'full');

let received: Received[];
let port: FakeRedisPort;
let client: RedisSocket;

beforeEach(async () => {
  received = [];
  port = await FakeRedisPort.open(
    (wanted, _, __, onPlaced) =>
      new Promise((resolve, fail) => {
        const usual: KvReply = isBulkSet(wanted) ? { type: 'transaction', replies: [DONE] } : DONE;
        received.push({ request: wanted, place: () => onPlaced?.(), answer: (reply = usual) => resolve(reply), fail });
      }),
  );
  Object.assign(port.node, { mode: 'ecc' });
  client = await port.connect();
});
afterEach(() => port.close());

const sets = (count: number, options = ''): string[] =>
  Array.from({ length: count }, (_, i) => `SET k${i} v${options}`);
const encode = (lines: readonly string[]): Buffer => Buffer.concat(lines.map((line) => request(...line.split(' '))));
const send = (...lines: string[]): void => client.send(encode(lines));
const arrived = (count: number): Promise<void> =>
  waitFor(`${count} requests have arrived`, () => received.length >= count);
/** Returns the number of sets in each request, with 0 for a request that is no bulk set. */
const sizes = (): number[] => received.map(({ request: each }) => (isBulkSet(each) ? each.requests.length : 0));

async function replies(count: number): Promise<string[]> {
  const all: string[] = [];
  while (all.length < count) all.push(await client.reply());
  return all;
}

/** Resolves once the node has started all that it would start now. */
async function settled(): Promise<void> {
  await (await port.connect()).ask('PING');
}

test('a run is one request, and each of its commands is answered and counted', async () => {
  send(...sets(30), 'INFO commandstats');
  await arrived(1);
  expect(sizes()).toEqual([30]);
  received[0]!.answer();
  const all = await replies(31);
  expect(all.slice(0, 30)).toEqual(new Array(30).fill(OK));
  expect(await client.ask('INFO', 'commandstats')).toContain('cmdstat_set:calls=30,');
  expect(port.cache.service.activity.totals.writes).toBe(30);
});

test.each([
  ['a TTL', sets(30, ' EX 5'), { lifetime: { type: 'ttl', ttlMs: 5_000 } }],
  ['SETEX', sets(30).map((line) => line.replace('SET', 'SETEX').replace(' v', ' 7 v')), { lifetime: { ttlMs: 7_000 } }],
  ['a database', ['SELECT 3', ...sets(30)], { key: Buffer.from(keyIn(3, Buffer.from('k0'))) }],
])('a run may have %s', async (_, lines, first) => {
  send(...lines);
  await arrived(1);
  expect([sizes(), (received[0]!.request as BulkSet).requests[0]]).toMatchObject([[30], first]);
});

test.each([
  ['too few sets', sets(23)],
  ['conditional sets', sets(30, ' NX')],
  ['sets that keep their TTL', sets(30, ' KEEPTTL')],
  ['sets of a tracking client', ['HELLO 3', 'CLIENT TRACKING ON', ...sets(30)]],
  ['sets without replies', ['CLIENT REPLY OFF', ...sets(30)]],
])('%s are sent one by one', async (_, lines) => {
  send(...lines);
  await arrived(lines.filter((line) => line.startsWith('SET')).length);
  expect(Math.max(...sizes())).toBe(0);
});

test.each(['place', 'answer'] as const)('a later command starts only after the %s of the bulk set', async (event) => {
  send(...sets(30), 'DEL k7');
  await arrived(1);
  await settled();
  expect(sizes()).toEqual([30]);
  received[0]![event]();
  await arrived(2);
});

test('sets do not pass an earlier command for one of their keys', async () => {
  send('DEL k7', ...sets(30));
  await arrived(8);
  await settled();
  expect(sizes()).toEqual(new Array(8).fill(0));
  received[0]!.answer({ type: 'delete', deleted: true });
  await arrived(31);
});

test('after a refusal each set gets its own reply, and later commands stay behind', async () => {
  send(...sets(30), 'SET k29 last NX');
  await arrived(1);
  received[0]!.fail(FULL);
  await arrived(31);
  await settled();
  expect(received).toHaveLength(31);
  for (const [i, { answer, fail }] of received.slice(1).entries()) {
    if (i < 20) answer();
    else fail(FULL);
  }
  await arrived(32);
  received[31]!.answer();
  const codes = (await replies(31)).map((reply) => reply.slice(0, 3));
  expect(codes).toEqual([...new Array<string>(20).fill('+OK'), ...new Array<string>(10).fill('-OO'), '+OK']);
  const info = await client.ask('INFO', 'all');
  expect(info).toMatch(/cmdstat_set:calls=31,.*failed_calls=10/);
  expect(info).toContain('errorstat_OOM:count=10');
});

test('the sets of a bulk set that may have ended a node are not sent again', async () => {
  send(...sets(30));
  await arrived(1);
  const failure = internalFailure(false, true);
  received[0]!.fail(failure);
  expect(await replies(30)).toEqual(new Array<string>(30).fill(`-ERR ${failure.message}\r\n`));
  expect(received).toHaveLength(1);
});

test('a bulk set that later commands have followed is not sent again one by one', async () => {
  send(...sets(30));
  await arrived(1);
  received[0]!.place();
  received[0]!.fail(new DcacheError('INVALID_ARGUMENT', 'the keys of a bulk set must be in one partition'));
  expect(new Set((await replies(30)).map((reply) => reply.split(' ')[0]))).toEqual(new Set(['-TRYAGAIN']));
  expect(received).toHaveLength(1);
});

test('an unknown outcome is the reply to every set', async () => {
  send(...sets(30));
  await arrived(1);
  received[0]!.fail(new DcacheError('OUTCOME_UNKNOWN', 'lost'));
  expect(await replies(30)).toEqual(new Array(30).fill('-ERR outcome unknown: lost\r\n'));
});

test('a run ends at the size of a bulk set, and at a command with an error', async () => {
  send(...sets(300), 'SET k v EX 0', ...sets(30));
  for (let count = 1; count <= 3; count++) {
    await arrived(count);
    received[count - 1]!.answer();
  }
  expect(sizes()).toEqual([254, 46, 30]);
  expect((await replies(331)).findIndex((reply) => reply !== OK)).toBe(300);
});

test.each([5, 30])('a protocol error is reported after the %i sets before it', async (count) => {
  client.send(Buffer.concat([encode(sets(count)), Buffer.from('*1\r\n!\r\n')]));
  await arrived(count === 5 ? 5 : 1);
  for (const { answer } of received) answer();
  expect(await client.rest()).toMatch(new RegExp(`^(\\+OK\r\n){${count}}-ERR Protocol error`));
});

test('the runs of a client that has closed its connection are still executed', async () => {
  send(...sets(300));
  await arrived(1);
  client.close();
  received[0]!.answer();
  await arrived(2);
  expect(sizes()).toEqual([254, 46]);
});

test('requests that were only looked at for a run are not kept', async () => {
  send(...sets(3_000, ' NX'));
  let longest = 0;
  for (let answered = 0; answered < 3_000;) {
    await arrived(answered + 1);
    longest = Math.max(longest, ...[...port.server['connections']].map(({ input }) => input.peeked.length));
    for (; answered < received.length; answered++) received[answered]!.answer();
  }
  expect(longest).toBeLessThan(100);
});
