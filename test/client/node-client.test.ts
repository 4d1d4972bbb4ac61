/** Tests the two transports from a client to a node: the link and the Session. */
import { afterEach, expect, test, vi } from 'vitest';
import { NodeClient } from '../../src/client/node-client.js';
import { CallOrder } from '../../src/client/order/call-order.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../src/protocol/requests.js';
import { FirstClusterPin } from '../../src/net/grpc/cluster-pin.js';
import { type Dialer, PLAIN } from '../../src/net/security/dialer.js';
import { realScheduler } from '../../src/platform/system/real-timers.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { raftTopology } from '../support/topology.js';
import { waitFor } from '../support/wait-for.js';

const CLUSTER = 'c'.repeat(32);
const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };
const MISS: KvReply = { type: 'get', value: null, version: 0 };

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** The links that it has opened. A Session is dialled by gRPC instead. */
class CountingDialer implements Dialer {
  links = 0;
  readonly secure = PLAIN.secure.bind(PLAIN);
  readonly connect: Dialer['connect'] = (options) => {
    this.links++;
    return PLAIN.connect(options);
  };
}

interface Scenario {
  readonly node: FakeNode;
  readonly dialer: CountingDialer;
  readonly client: NodeClient;
}

async function open(answer = mapAnswers()): Promise<Scenario> {
  const node = await FakeNode.start(answer);
  node.setTopology({ ...raftTopology(), clusterId: CLUSTER });
  const dialer = new CountingDialer();
  const client = new NodeClient(node.address, () => undefined, new FirstClusterPin(), dialer);
  cleanups.push(
    () => node.kill(),
    () => client.close(),
  );
  return { node, dialer, client };
}

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));
const set = (key: string, value: string, returnOld = false): KvRequest => ({
  type: 'set',
  key: bytes(key),
  value: bytes(value),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld,
});
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const ask = (client: NodeClient, request: KvRequest): Promise<KvReply> =>
  new Promise((resolve, reject) => client.send(request, 30_000, undefined, resolve, reject));

/** Sends requests until the link is open. */
async function link({ client, dialer }: Scenario): Promise<void> {
  for (let i = 0; i < 50; i++) await ask(client, get('link'));
  expect(dialer.links).toBe(1);
}

test('sequential requests use a link, and get the same replies', async () => {
  const scenario = await open();
  const { client, node, dialer } = scenario;
  expect(await ask(client, set('a', '1'))).toMatchObject({ type: 'set', applied: true });
  expect(dialer.links).toBe(0);
  await link(scenario);
  for (let i = 0; i < 20; i++) {
    await ask(client, set('a', `value ${i}`));
    const reply = await ask(client, get('a'));
    expect(reply.type === 'get' && reply.value && Buffer.from(reply.value).toString()).toBe(`value ${i}`);
  }
  expect(dialer.links).toBe(1);
  // Nothing arrives at the Session any more.
  const before = node.received.length;
  vi.spyOn(client['session'], 'send').mockImplementation(() => expect.unreachable());
  await ask(client, get('a'));
  expect(node.received.length).toBe(before + 1);
});

test('a client with many requests in flight also gets a link, and its excess uses the session', async () => {
  const { client, dialer } = await open();
  const session = vi.spyOn(client['session'], 'send');
  let consecutive = 0;
  const lane = async (_: unknown, i: number): Promise<void> => {
    while (consecutive < 500) {
      const before = session.mock.calls.length;
      const reply = ask(client, get(`key ${i}`));
      consecutive = session.mock.calls.length === before ? consecutive + 1 : 0;
      await reply;
    }
  };
  await Promise.all(Array.from({ length: 50 }, lane));
  expect(dialer.links).toBe(1);
  session.mockClear();
  await Promise.all(Array.from({ length: 1_500 }, (_, i) => ask(client, get(`key ${i}`))));
  expect(session).toHaveBeenCalledTimes(1_500 - 1_024);
});

test('requests for one key arrive in order, whichever transport they use', async () => {
  const waiting: (() => void)[] = [];
  const scenario = await open(({ type }) => (type === 'get' ? MISS : DONE));
  await link(scenario);
  const { client, node } = scenario;
  const order = new CallOrder({
    scheduler: realScheduler,
    canBatch: () => false,
    send: ({ request, timeoutMs, onSettled }) => client.send(request, timeoutMs, undefined, onSettled, onSettled),
  });
  // Replies arrive in bursts, so that a request is always in flight.
  node.answer = (request) => {
    return new Promise((resolve) => waiting.push(() => resolve(request.type === 'get' ? MISS : DONE)));
  };
  const answering = setInterval(() => {
    for (const answer of waiting.splice(0, 1 + (node.received.length % 5))) answer();
  }, 1);
  cleanups.push(() => clearInterval(answering));
  const from = node.received.length;
  const replies: Promise<unknown>[] = [];
  let random = 12_345;
  const upTo = (max: number): number => (random = (random * 48_271) % 2_147_483_647) % max;
  for (let i = 0; i < 3_000; i++) {
    const key = `key ${upTo(6)}`;
    const request = upTo(10) === 0 ? set(key, `${i}`, true) : set(key, `${i}`);
    replies.push(
      new Promise((onSettled) => order.submit({ request, timeoutMs: 30_000, signal: undefined, onSettled })),
    );
    if (upTo(12) === 0) await Promise.all(replies);
    else if (upTo(4) === 0) await replies[upTo(replies.length)];
  }
  await Promise.all(replies);
  const arrived = new Map<string, number[]>();
  for (const request of node.received.slice(from)) {
    if (request.type !== 'set') continue;
    const key = Buffer.from(request.key).toString();
    arrived.set(key, [...(arrived.get(key) ?? []), Number(Buffer.from(request.value))]);
  }
  expect([...arrived.values()].reduce((sum, { length }) => sum + length, 0)).toBe(3_000);
  for (const numbers of arrived.values()) expect(numbers).toEqual(numbers.toSorted((a, b) => a - b));
});

test('when the node dies, a write in flight has an unknown outcome, and nothing is sent twice', async () => {
  const scenario = await open();
  await link(scenario);
  const { client, node } = scenario;
  node.answer = () => new Promise(() => undefined);
  const before = node.received.length;
  const write = ask(client, set('a', '1')).catch((error: unknown) => error);
  await waitFor('the write has arrived', () => node.received.length > before);
  await node.kill();
  expect(await write).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  await expect(ask(client, set('a', '2'))).rejects.toMatchObject({ outcome: 'not-done' });
});

test('after a link was idle, the next request uses the session', async () => {
  const scenario = await open();
  await link(scenario);
  const { client } = scenario;
  const session = vi.spyOn(client['session'], 'send');
  await ask(client, get('a'));
  expect(session).not.toHaveBeenCalled();
  // This simulates a suspended machine, whose monotonic clock has stood still.
  const now = Date.now();
  vi.spyOn(Date, 'now').mockReturnValue(now + 60_000);
  await ask(client, get('a'));
  expect(session).toHaveBeenCalledTimes(1);
});
