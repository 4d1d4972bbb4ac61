/**
 * Tests large values on a session between the real client and the real server. They travel in pieces in both
 * directions, interleaved with small requests.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { eventLoopScheduler } from '../../../src/base/scheduling/scheduler.js';
import { bytesOf, type KvReply } from '../../../src/protocol/replies.js';
import { requestBytes } from '../../../src/protocol/request-sizes.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { isScripted, type ScriptedTransaction } from '../../../src/protocol/programs.js';
import { STAGED_TAG } from '../../../src/protocol/staged-program.js';
import { SessionClient } from '../../../src/net/grpc/session/session-client.js';
import { Uploads, type CompleteUpload } from '../../../src/net/protocols/pieces/uploads.js';
import { OutgoingValues } from '../../../src/net/protocols/pieces/value-pieces.js';
import { encodedReplyOf, requestFor } from '../../../src/redis/requests/program-request.js';
import { openCursor } from '../../../src/service/sealed-cursor.js';
import { FakeNode, mapAnswers } from '../../support/fake-node.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { waitFor } from '../../support/wait-for.js';

const MIB = 1024 * 1024;
const TIMEOUT_MS = 20_000;
const key = (text: string): Uint8Array => Buffer.from(text);

function patterned(bytes: number, seed: number): Uint8Array {
  const value = new Uint8Array(bytes);
  for (let i = 0; i < bytes; i++) value[i] = (i * 31 + seed + (i >>> 12)) & 0xff;
  return value;
}

const set = (name: string, value: Uint8Array): KvRequest & { type: 'set' } => ({
  type: 'set',
  key: key(name),
  value,
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
});

let node: FakeNode;
let client: SessionClient;
const ask = (request: KvRequest, signal?: AbortSignal): Promise<KvReply> =>
  client.execute(request, TIMEOUT_MS, false, signal);

beforeEach(async () => {
  node = await FakeNode.start(mapAnswers());
  client = new SessionClient(node.address);
});

afterEach(async () => {
  client.close();
  await node.kill();
});

test.each([-1, 0, 1, LIMITS.valuePieceBytes, LIMITS.valuePieceBytes + 1])(
  'a value of the largest unsplit size and %i bytes more makes a round trip',
  async (more) => {
    const value = patterned(LIMITS.largeValueBytes + more, more);
    await ask(set('k', value));
    const reply = await ask({ type: 'get', key: key('k') });
    expect(reply.type === 'get' && reply.value !== null && Buffer.compare(reply.value, value)).toBe(0);
  },
);

test('a read fails if its client is stalled while the value pins many freed segments', async () => {
  const release = vi.fn();
  const segments = { bytes: 80 * MIB, freedBytes: () => 80 * MIB };
  const value = { parts: [patterned(2 * MIB, 1)], bytes: 2 * MIB, segments, release };
  node.answer = () => ({ type: 'pinned', value, version: 1 });
  const grant = vi.spyOn(OutgoingValues.prototype, 'grant').mockReturnValue();
  await expect(ask({ type: 'get', key: key('k') })).rejects.toMatchObject({ code: 'OVERLOADED' });
  grant.mockRestore();
  expect(release).toHaveBeenCalled();
  const reply = await ask({ type: 'get', key: key('k') });
  expect(reply.type === 'get' && reply.value !== null && Buffer.compare(reply.value, patterned(2 * MIB, 1))).toBe(0);
});

test('concurrent ones are not mixed up, whatever their lengths', async () => {
  const values = [5 * MIB + 7, 2 * MIB, 3 * MIB - 1].map((bytes, seed) => patterned(bytes, seed));
  await Promise.all(values.map((value, i) => ask(set(`k${i}`, value))));
  const replies = await Promise.all(values.map((_, i) => ask({ type: 'get', key: key(`k${i}`) })));
  replies.forEach((reply, i) => {
    expect(reply.type === 'get' && reply.value !== null && Buffer.compare(reply.value, values[i] ?? key(''))).toBe(0);
  });
});

test('the old value of a set and the only entry of a page are chunked as well', async () => {
  const value = patterned(3 * MIB, 5);
  const entry = { key: key('k'), value, version: 4, ttlMs: null };
  node.answer = (request) =>
    request.type === 'scan'
      ? { type: 'scan', entries: [entry], cursor: key('next') }
      : { type: 'set', applied: true, version: 2, old: value };
  const reply = await ask({ ...set('k', key('small')), returnOld: true });
  expect(reply.type === 'set' && reply.old !== null && Buffer.compare(reply.old, value)).toBe(0);
  const page = await ask({ type: 'scan', prefix: key(''), cursor: key(''), limit: 10, withValues: true });
  const [{ value: found, ...rest } = entry] = page.type === 'scan' ? page.entries : [];
  expect({ ...rest, key: Buffer.from(rest.key) }).toEqual({ key: key('k'), version: 4, ttlMs: null });
  expect(Buffer.compare(found, value)).toBe(0);
  const cursor = page.type === 'scan' ? page.cursor : key('');
  expect(Buffer.from(openCursor(cursor, '', key('')))).toEqual(Buffer.from('next'));
});

test('a small request is answered while a large value is in transit, in either direction', async () => {
  const value = Buffer.alloc(LIMITS.maxAssembledBytes, 1);
  const order: string[] = [];
  const up = ask(set('k', value)).then(() => order.push('up'));
  await ask({ type: 'count' }).then(() => order.push('count'));
  await up;
  const down = ask({ type: 'get', key: key('k') }).then(() => order.push('down'));
  await ask({ type: 'count' }).then(() => order.push('count'));
  await down;
  expect(order).toEqual(['count', 'up', 'count', 'down']);
});

test('an overwrite carries a large value', async () => {
  node.answer = (request) => ({ type: 'overwrite', valueBytes: requestBytes(request), version: 1 });
  const reply = await ask({ type: 'overwrite', key: key('k'), offset: 0, value: new Uint8Array(2 * MIB) });
  expect(reply).toMatchObject({ valueBytes: 2 * MIB + 1 });
});

describe('a staged batch', () => {
  function staged(bytes: number): ScriptedTransaction {
    const program = Buffer.alloc(bytes, 'pattern').fill(STAGED_TAG, 0, 1);
    return requestFor([key('k')], { program, readsOnly: false });
  }

  test('exceeds the size of a message in both directions, and lets large values pass while it runs', async () => {
    const request = staged(LIMITS.maxClientMessageBytes + 1);
    const others = mapAnswers();
    node.answer = async (received, forwarded) => {
      if (!isScripted(received)) return others(received, forwarded);
      await client.execute(set('other', new Uint8Array(2 * MIB)), TIMEOUT_MS, true);
      return { type: 'transaction', replies: [], encodedReply: received.script.program };
    };
    const reply = await client.execute(request, LIMITS.stagedTimeoutMs, true);
    expect(reply.type === 'transaction' && Buffer.compare(encodedReplyOf(reply), request.script.program)).toBe(0);
  });

  test('is refused unless a node forwards it', async () => {
    await expect(ask(staged(2 * MIB))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(node.received).toEqual([]);
  });
});

describe('a request that is aborted half-way', () => {
  test('during upload: is definitely not applied, and its memory is released', async () => {
    const limit = LIMITS.workingMemoryBytes / 2 + 1;
    const controller = new AbortController();
    const first = ask(set('first', Buffer.alloc(limit, 1)), controller.signal);
    const second = ask(set('second', Buffer.alloc(limit, 2)));
    await ask({ type: 'count' });
    controller.abort();
    await expect(first).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'not-done' });
    await second;
    expect(node.received.filter(({ type }) => type === 'set')).toHaveLength(1);
  });

  test('during download: the node releases the value', async () => {
    let released = 0;
    const value = {
      parts: [Buffer.alloc(8 * MIB, 1), Buffer.alloc(8 * MIB, 2)],
      bytes: 16 * MIB,
      release: () => released++,
    };
    node.answer = () => ({ type: 'pinned', value, version: 1 });
    const controller = new AbortController();
    const get = ask({ type: 'get', key: key('k') }, controller.signal);
    await waitFor('the node has answered', () => node.received.length === 1);
    controller.abort();
    await expect(get).rejects.toBeInstanceOf(DcacheError);
    await waitFor('the value is released', () => released > 0);
    expect(await ask({ type: 'get', key: key('k') })).toMatchObject({ type: 'get', version: 1 });
    await waitFor('the other is released', () => released > 1);
  });

  test('because the client dies: none of it is applied', async () => {
    const dying = new SessionClient(node.address);
    const lost = dying.execute(set('k', Buffer.alloc(LIMITS.maxAssembledBytes, 1)), TIMEOUT_MS, false);
    await dying.execute({ type: 'count' }, TIMEOUT_MS, false);
    dying.close();
    await expect(lost).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
    await waitFor('the node has detected the abort', () => node.sessions === 0);
    expect(node.received.map(({ type }) => type)).toEqual(['count']);
  });

  test('because the node dies: the write is definitely not applied', async () => {
    const lost = ask(set('k', Buffer.alloc(LIMITS.maxAssembledBytes, 1)));
    const refused = expect(lost).rejects.toMatchObject({ outcome: 'not-done' });
    await ask({ type: 'count' });
    await node.kill();
    await refused;
  });
});

test('a forwarding node accepts large replies up to its memory budget', async () => {
  const budget = new WorkingMemory({ scheduler: eventLoopScheduler, limitBytes: 4 * MIB });
  const forwarder = new SessionClient(node.address, () => undefined, budget);
  const value = patterned(3 * MIB, 1);
  await ask(set('k', value));
  const get = (): Promise<KvReply> => forwarder.execute({ type: 'get', key: key('k'), pin: true }, TIMEOUT_MS, true);
  const first = await get();
  expect(first.type === 'pinned' && Buffer.compare(Buffer.concat(first.value.parts.map(bytesOf)), value)).toBe(0);
  let exists = false;
  const second = get().then((reply) => {
    exists = true;
    return reply;
  });
  await forwarder.execute({ type: 'count' }, TIMEOUT_MS, true);
  expect([exists, budget.usedBytes]).toEqual([false, 3 * MIB]);
  if (first.type === 'pinned') first.value.release();
  const reply = await second;
  expect(budget.usedBytes).toBe(3 * MIB);
  if (reply.type === 'pinned') reply.value.release();
  expect(budget.usedBytes).toBe(0);
  forwarder.close();
});

test.each<KvRequest>([
  set('k', new Uint8Array(2 * MIB)),
  { type: 'append', key: key('k'), value: new Uint8Array(2 * MIB) },
  { type: 'overwrite', key: key('k'), offset: 0, value: new Uint8Array(2 * MIB) },
])('a large $type that gets no memory is counted under its own type', async (request) => {
  await ask(set('first', new Uint8Array(1)));
  vi.spyOn(node.cache.service.memory, 'grow').mockReturnValue(false);
  await expect(client.execute(request, 50, false)).rejects.toThrow();
  await waitFor('the refusal is counted', () => node.cache.refusals.length > 0);
  expect(node.cache.refusals).toEqual([`${request.type} OVERLOADED`]);
});

test('a refused document is counted as a set, like an accepted one', async () => {
  const request = { ...set('k'.repeat(LIMITS.maxKeyBytes + 1), new Uint8Array(2 * MIB)), as: 'json' } as const;
  await expect(ask(request)).rejects.toThrow();
  expect(node.cache.refusals).toEqual(['set KEY_TOO_LARGE']);
});

describe('the working memory of a node', () => {
  const refusals: DcacheError[] = [];
  const granted: number[] = [];
  const completed: CompleteUpload[] = [];
  const queued = { bytes: 0 };
  let scheduler: VirtualScheduler;
  let memory: WorkingMemory;
  const newUploads = (): Uploads =>
    new Uploads({
      memory,
      queued,
      address: 'client',
      check: () => undefined,
      onGrant: (id) => granted.push(id),
      onComplete: (upload) => completed.push(upload),
      onRefused: (_id, _type, error) => refusals.push(error),
    });
  const empty = set('k', new Uint8Array());

  beforeEach(() => {
    [refusals, granted, completed].forEach((list) => list.splice(0));
    scheduler = new VirtualScheduler();
    memory = new WorkingMemory({ scheduler });
  });

  test('a value that gets no memory in time is rejected with OVERLOADED, without effect', async () => {
    const others = [newUploads(), newUploads()];
    others.forEach((uploads, i) => uploads.announce(i, empty, LIMITS.workingMemoryBytes / 2, TIMEOUT_MS, false));
    const uploads = newUploads();
    uploads.announce(9, empty, 2 * MIB, 30, false);
    uploads.announce(10, empty, 2 * MIB, TIMEOUT_MS, true); // from a node: another stage
    expect(granted).toEqual([0, 1, 10]);
    await waitFor('it is refused', () => refusals.length === 1);
    expect(refusals[0]).toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
    others[0]?.dropAll();
    uploads.announce(11, empty, 2 * MIB, TIMEOUT_MS, false);
    expect(granted).toEqual([0, 1, 10, 11]);
    for (const each of [...others, uploads]) each.dropAll();
    expect(memory.usedBytes).toBe(0);
  });

  test('values that do not arrive are parked, and beyond that budget refused before their timeout', async () => {
    const uploads = newUploads();
    for (const id of [1, 2, 3, 4]) uploads.announce(id, empty, 40 * MIB, LIMITS.maxRequestTimeoutMs, false);
    await scheduler.advance(1_000);
    expect([granted, refusals]).toEqual([[1, 2, 3], []]);
    await scheduler.advance(60_000);
    expect([granted, refusals.map(({ code }) => code)]).toEqual([[1, 2, 3, 4], ['OVERLOADED']]);
    uploads.dropAll();
  });

  test('a forwarded value that waits for memory is returned before its deadline, to be sent again', async () => {
    const uploads = newUploads();
    memory.charge(memory.open('forwarded-input', {}), 40 * MIB);
    uploads.announce(2, empty, 40 * MIB, TIMEOUT_MS, true);
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 0.6 * TIMEOUT_MS);
    await scheduler.advance(1_000);
    clock.mockRestore();
    expect(refusals).toMatchObject([{ code: 'KEY_LOCKED', outcome: 'not-done' }]);
    uploads.dropAll();
  });

  test('is held until the request with the value has ended', () => {
    const uploads = newUploads();
    uploads.announce(1, empty, 5, TIMEOUT_MS, false);
    uploads.onPiece(1, key('he'));
    uploads.onPiece(1, key('llo'));
    expect(completed.map(({ request }) => request)).toEqual([set('k', new Uint8Array(key('hello')))]);
    expect(memory.usedBytes).toBe(5);
    completed[0]?.release();
    expect(memory.usedBytes).toBe(0);
  });

  test('admits unsplit values as far as there is memory for their copies, and queues the others', async () => {
    const uploads = newUploads();
    const value = new Uint8Array(MIB);
    for (let id = 0; id < 7; id++) uploads.addInline(id, set('k', value), TIMEOUT_MS, false);
    const completedIds = (): number[] => completed.map(({ id }) => id);
    expect([completedIds(), queued.bytes]).toEqual([[0, 1, 2, 3, 4], 2 * value.length]);
    completed[0]?.release();
    await scheduler.advance(0);
    expect(completedIds()).toEqual([0, 1, 2, 3, 4, 5]);
    uploads.dropAll();
    for (const { release } of completed) release();
    expect([completedIds().length, queued.bytes, memory.usedBytes]).toEqual([6, 0, 0]);
  });
});
