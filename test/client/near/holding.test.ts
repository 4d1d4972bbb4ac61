/**
 * Tests a near cache against a primary's table of cached keys, message by message in virtual time
 * (docs/internals/near-caches.md, I30).
 */
import { beforeEach, describe, expect, test } from 'vitest';
import { ByteWriter } from '../../../src/base/byte-writer.js';
import { toLatin1 } from '../../../src/base/bytes.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { Copies } from '../../../src/client/near/copies.js';
import { Holding } from '../../../src/client/near/holding.js';
import { areComplete } from '../../../src/core/store/watch/invalidations.js';
import { decodeMessages, type NearCodec, TO_HOLDER, TO_NODE } from '../../../src/net/protocols/near/near-codec.js';
import type { ToHolder, ToNode } from '../../../src/service/near/messages.js';
import { NearHolds, type NearRules } from '../../../src/service/near/near-holds.js';
import { NearSession } from '../../../src/service/near/near-session.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const TWO_COPIES_BYTES = 500;

let scheduler: VirtualScheduler;
let rules: NearRules;
let holds: NearHolds;
let session: NearSession;
let copies: Copies;
let holding: Holding;
let toNode: ToNode[];
let reported: ToHolder[];
let leaseMs: number;
let ttlMs: number;
/** The keys with uncommitted changes, and the callbacks that wait for each. */
let changing: Map<string, (() => void)[]>;

const tagOf = (key: Uint8Array): number => -(key[0] ?? 0);

function overTheWire<Message>(codec: NearCodec<Message>, message: Message): readonly Message[] {
  const writer = new ByteWriter();
  codec.write(writer, message);
  return decodeMessages(codec, writer.uint8(0).align(8).finish());
}

beforeEach(() => {
  scheduler = new VirtualScheduler();
  [toNode, reported, leaseMs, ttlMs] = [[], [], 1_000, 0];
  changing = new Map();
  rules = { drift: 1.1, pairsLeft: 10 };
  holds = new NearHolds({
    partition: 7,
    rules,
    scheduler,
    tagOf,
    leaseRemainingMs: () => leaseMs,
    onRecalled: () => undefined,
  });
  session = new NearSession({
    scheduler,
    metrics: NULL_METRICS,
    read: (key) => (changing.has(toLatin1(key)) ? undefined : { value: key, version: 1 }),
    whenSettled: (key, then) => changing.get(toLatin1(key))?.push(then) !== undefined,
    holdable: (key) => ({ holds, tag: tagOf(key), ttlMs }),
    send: (message) => reported.push(...overTheWire(TO_HOLDER, message)),
  });
  copies = new Copies(TWO_COPIES_BYTES);
  holding = new Holding(
    copies,
    (message) => toNode.push(...overTheWire(TO_NODE, message)),
    () => scheduler.nowMs(),
  );
});

const nodeReceives = (): void => toNode.splice(0).forEach((message) => session.onMessage(message));
const ask = (name: string): void => holding.read(name, Buffer.from(name), () => undefined);
const isCached = (name: string): boolean => copies.find(name, scheduler.nowMs()) !== undefined;
const change = (name: string): void => holds.onChanged(Buffer.from(name));
const mayAnswer = (...names: string[]): boolean =>
  areComplete(holds.invalidationsOf(names.map((name) => ({ key: Buffer.from(name) }))));

function exchangeMessages(): void {
  nodeReceives();
  for (const message of reported.splice(0)) holding.onMessage(message);
  nodeReceives();
}

function read(...names: string[]): void {
  names.forEach(ask);
  exchangeMessages();
}

test('a change waits for the holder of its key, and no other does', () => {
  read('a', 'b');
  change('a');
  change('c');
  expect([isCached('a'), mayAnswer('a'), mayAnswer('b'), mayAnswer('c')]).toEqual([true, false, true, true]);
  exchangeMessages();
  expect([isCached('a'), mayAnswer('a'), isCached('b')]).toEqual([false, true, true]);
});

test('keys that were in one transaction with an invalidated one wait with it, transitively', () => {
  read('a');
  change('a');
  expect([mayAnswer('a', 'b'), mayAnswer('b', 'c'), mayAnswer('c')]).toEqual([false, false, false]);
  exchangeMessages();
  expect(mayAnswer('c')).toBe(true);
});

test('a silent holder is awaited once, allowing for drift, and then gets no promises for a while', async () => {
  read('a', 'b');
  change('a');
  await scheduler.advance(329);
  expect([isCached('a'), mayAnswer('a')]).toEqual([false, false]);
  await scheduler.advance(2);
  change('b');
  expect([mayAnswer('a'), mayAnswer('b')]).toEqual([true, true]);
  exchangeMessages();
  read('a');
  expect(isCached('a')).toBe(false);
  await scheduler.advance(10_001);
  read('a');
  expect(isCached('a')).toBe(true);
});

test('a promise counts from the request, and ends before the lease and with the value', async () => {
  leaseMs = 111;
  ask('a');
  await scheduler.advance(99);
  exchangeMessages();
  expect(isCached('a')).toBe(true);
  await scheduler.advance(1);
  expect(isCached('a')).toBe(false);
  ttlMs = 5;
  read('b');
  await scheduler.advance(5);
  expect([isCached('a'), isCached('b')]).toEqual([true, false]);
});

test('after a long idle period a renewal revalidates the unchanged copies', async () => {
  read('a', 'b');
  await scheduler.advance(60_000);
  change('a');
  expect(mayAnswer('a')).toBe(true);
  holding.renew(0);
  exchangeMessages();
  expect([isCached('a'), isCached('b')]).toEqual([false, true]);
});

test('a broken link releases no promise early, but a graceful close does', () => {
  read('a');
  session.onClosed();
  change('a');
  expect(mayAnswer('a')).toBe(false);
  holding.close();
  nodeReceives();
  expect([mayAnswer('a'), holds.isEmpty, rules.pairsLeft, copies.bytes]).toEqual([true, true, 10, 0]);
});

test('unread copies are evicted, and not cached again until the node has forgotten them', () => {
  read('a', 'b');
  isCached('a');
  read('c');
  ask('b');
  holding.renew(0);
  exchangeMessages();
  expect(['a', 'b', 'c'].map(isCached)).toEqual([true, false, true]);
  expect(rules.pairsLeft).toBe(8);
});

test('held keys count as read, and a full table promises nothing and revokes the keys of idle holders', async () => {
  rules.pairsLeft = 1;
  read('a', 'b');
  const touched: number[] = [];
  holds.maintenance((tag) => touched.push(tag));
  expect([isCached('a'), isCached('b')]).toEqual([true, false]);
  await scheduler.advance(1_000);
  holds.maintenance((tag) => touched.push(tag));
  read('b');
  expect([isCached('a'), isCached('b'), touched]).toEqual([false, true, [tagOf(Buffer.from('a'))]]);
});

describe('a read of a key that is changing', () => {
  let answers: (number | undefined)[];

  function settle(name: string): void {
    const waiting = changing.get(name) ?? [];
    changing.delete(name);
    for (const then of waiting) then();
    exchangeMessages();
  }

  beforeEach(() => {
    answers = [];
    for (const name of ['a', 'b']) {
      changing.set(name, []);
      holding.read(name, Buffer.from(name), (found) => answers.push(found?.value?.[0]));
    }
    exchangeMessages();
  });

  test('is answered and cached after the change, and delays no other read', () => {
    read('c');
    expect([answers, isCached('c')]).toEqual([[], true]);
    settle('b');
    expect([answers, isCached('a'), isCached('b')]).toEqual([[98], false, true]);
    change('b');
    expect(mayAnswer('b')).toBe(false);
  });

  test('times out, and its promise counts from its request', async () => {
    await scheduler.advance(301);
    holding.failPending(scheduler.nowMs() - 200);
    settle('a');
    expect([answers, isCached('a')]).toEqual([[undefined, undefined], false]);
  });

  test('is promised nothing when its holder has left', () => {
    holding.close();
    exchangeMessages();
    settle('a');
    expect(holds.isEmpty).toBe(true);
  });
});
