/** Tests the client library's `publish` and `subscribe` against real node ports. */
import { afterEach, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../src/base/log.js';
import type { RetainedMemory } from '../../src/base/retained-memory.js';
import { DcacheClient } from '../../src/client/client.js';
import { bufferCodec, jsonCodec } from '../../src/client/codec.js';
import type { User } from '../../src/core/cluster/users/users.js';
import { ClientServer } from '../../src/net/grpc/client-server.js';
import { Access } from '../../src/service/access.js';
import { TopologyUpdates } from '../../src/service/topology.js';
import { FakeCache, NO_ADMIN } from '../support/fake-cache.js';
import { newPubSub } from '../support/fake-pubsub.js';
import { freePorts } from '../support/free-ports.js';
import { heldPort } from '../support/held-port.js';
import { raftTopology } from '../support/topology.js';
import { LONG_TIMEOUT_MS, waitFor } from '../support/wait-for.js';

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

interface OpenNode {
  readonly address: string;
  readonly retained: RetainedMemory;
  stop(): Promise<void>;
}

async function openNodes(count: number, access?: Access, clusterId = 'c'.repeat(32)): Promise<readonly OpenNode[]> {
  const nodes = (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const topology = { ...raftTopology(nodes), clusterId };
  const open = async (address: string): Promise<OpenNode> => {
    const { service } = new FakeCache(() => Promise.reject(new Error('unexpected request')), topology, access);
    const pubSub = newPubSub(new TopologyUpdates(() => topology), address);
    const server = new ClientServer(service, NO_ADMIN, NULL_LOGGER, undefined, undefined, pubSub);
    await server.listen(address);
    const stop = (): Promise<void> => {
      pubSub.close();
      return server.close(0);
    };
    cleanups.push(stop);
    return { address, stop, retained: service.memory.retained };
  };
  return Promise.all(nodes.map(open));
}

function clientOf<V>(options: ConstructorParameters<typeof DcacheClient<V>>[0]): DcacheClient<V> {
  const client = new DcacheClient<V>(options);
  cleanups.push(() => client.close());
  return client;
}

test("applications receive each other's messages, decoded by their codec", async () => {
  const [one, other] = await openNodes(2);
  const [a, b] = [one, other].map((node) => clientOf({ endpoints: [node?.address ?? ''], codec: jsonCodec }));
  const received: unknown[] = [];
  const stop = await a?.subscribe('news', (value, channel) => received.push([value, channel]));
  await a?.subscribe({ pattern: 'n*' }, (value, channel) => received.push(['by pattern', value, channel]));
  expect(await b?.publish('news', { price: 7 })).toBe(2);
  await waitFor('both subscribers have received the message', () => received.length === 2);
  expect(received).toContainEqual([{ price: 7 }, 'news']);
  expect(received).toContainEqual(['by pattern', { price: 7 }, 'news']);
  await stop?.();
  expect(await b?.publish('news', 8)).toBe(1);
});

test('a subscriber fails over when its node dies, and is notified that it may have missed messages', async () => {
  const [one, other] = await openNodes(2);
  const endpoints = [one?.address ?? '', other?.address ?? ''];
  const [listener, publisher] = [clientOf<string>({ endpoints }), clientOf<string>({ endpoints: endpoints.slice(1) })];
  const received: string[] = [];
  let missed = 0;
  await listener.subscribe(
    'news',
    (value) => received.push(value),
    () => missed++,
  );
  await one?.stop();
  await waitFor('the client has resubscribed', () => missed === 1);
  expect(await publisher.publish('news', 'still here')).toBe(1);
  await waitFor('the client has received the message', () => received.length === 1);
});

test('an undecodable message is reported, and a forbidden channel is refused', async () => {
  const shop: User = {
    name: 'default',
    role: 'write',
    passwords: [],
    needsNoPassword: true,
    prefixes: [Buffer.from('shop:')],
  };
  const access = new Access();
  access.setUsers([shop]);
  const [node] = await openNodes(1, access);
  const endpoints = [node?.address ?? ''];
  const [texts, bytes] = [clientOf({ endpoints }), clientOf({ endpoints, codec: bufferCodec })];
  const reported: string[] = [];
  await texts.subscribe(
    'shop:1',
    () => expect.unreachable(),
    ({ code }) => reported.push(code),
  );
  await bytes.publish('shop:1', Buffer.from([0xff]));
  await waitFor('the client is notified', () => reported.length === 1);
  expect(reported).toEqual(['VALUE_UNREADABLE']);
  await expect(texts.subscribe('bank', () => undefined)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await expect(texts.publish('bank', '1')).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
});

test('the client fails within its timeout if no node responds', async () => {
  const [port] = await freePorts(1);
  const client = clientOf({ endpoints: [`127.0.0.1:${port}`], timeoutMs: 300 });
  await expect(client.publish('news', '1')).rejects.toMatchObject({ code: 'UNREACHABLE' });
});

test('a client that tries several nodes subscribes once, at the one that it reaches', async () => {
  const nodes = await openNodes(4);
  const client = clientOf<string>({ endpoints: nodes.map(({ address }) => address) });
  let missed = 0;
  await client.subscribe(
    'news',
    () => undefined,
    () => missed++,
  );
  for (const node of nodes.slice(0, 3).reverse()) await node.stop();
  await waitFor('the client has resubscribed', () => missed > 0);
  expect([await client.publish('news', 'once'), missed]).toEqual([1, 1]);
});

test('a message may be large', async () => {
  const [node] = await openNodes(1);
  const client = clientOf<string>({ endpoints: [node?.address ?? ''] });
  let received = '';
  await client.subscribe('news', (text) => (received = text));
  expect(await client.publish('news', 'x'.repeat(2_000_000))).toBe(1);
  await waitFor('the client has received the message', () => received.length === 2_000_000);
});

test('subscriptions count against the limit of their node until the client closes', async () => {
  const { address, retained } = (await openNodes(1))[0]!;
  const client = clientOf({ endpoints: [address], codec: bufferCodec });
  const otherBytes = retained.limitOf('subscriptions') - 1_000;
  retained.charge('subscriptions', otherBytes);
  await client.subscribe('first', () => undefined);
  await expect(client.subscribe('second', () => undefined)).rejects.toMatchObject({ code: 'OVERLOADED' });
  await client.close();
  await waitFor('the memory is released', () => retained.usageOf('subscriptions').bytes === otherBytes);
});

test('a client that only subscribes fails over to a discovered node, and not to another cluster', async () => {
  const [seed] = await openNodes(2);
  const [foreign] = await openNodes(1, undefined, 'd'.repeat(32));
  const client = clientOf<string>({ endpoints: [seed!.address, foreign!.address] });
  let missed = 0;
  await client.subscribe(
    'news',
    () => undefined,
    () => missed++,
  );
  await waitFor('the other node is discovered', () => client['requester'].connections.count === 3);
  await seed?.stop();
  await waitFor('the client has resubscribed', () => missed > 0);
  expect(await client.publish('news', 'own')).toBe(1);
  expect(foreign?.retained.usageOf('subscriptions').bytes).toBe(0);
});

test('a subscriber is notified of an outage that does not end', async () => {
  const [node] = await openNodes(1);
  const client = clientOf<string>({ endpoints: [node!.address], timeoutMs: 20 });
  const codes: string[] = [];
  await client.subscribe(
    'news',
    () => undefined,
    ({ code }) => codes.push(code),
    { timeoutMs: LONG_TIMEOUT_MS },
  );
  await node?.stop();
  await waitFor('the client is notified', () => codes.includes('UNREACHABLE'));
});

test.each([0, 1])(
  'a subscriber moves on from a slow handshake, and uses endpoint %i if that completes first',
  async (first) => {
    const [node] = await openNodes(1);
    const ports = [await heldPort(node!.address), await heldPort(node!.address)] as const;
    const client = clientOf<string>({ endpoints: ports.map(({ address }) => address), timeoutMs: LONG_TIMEOUT_MS });
    const subscribed = client.subscribe('news', () => undefined);
    await waitFor('the second endpoint has a link and a session', () => ports[1].accepted.length >= 2);
    ports[first]?.release();
    await subscribed;
    expect(await client.publish('news', '1')).toBe(1);
  },
);

test.each([
  ['before', ['UNREACHABLE', 'CANCELLED', 'UNREACHABLE']],
  ['after', ['DEADLINE_EXCEEDED', 'OUTCOME_UNKNOWN', 'UNREACHABLE']],
])('a timeout or an abort ends a call %s it is sent', async (when, codes) => {
  const port = await heldPort((await openNodes(1))[0]!.address);
  const client = clientOf<string>({ endpoints: [port.address], timeoutMs: LONG_TIMEOUT_MS });
  if (when === 'after') {
    const published = client.publish('news', '1');
    await waitFor('the client has a link and a session', () => port.accepted.length >= 2);
    port.release();
    await published;
    port.hold();
  }
  const controller = new AbortController();
  const outcomes = Promise.allSettled([
    client.publish('news', '2', { timeoutMs: 10 }),
    client.publish('news', '3', { signal: controller.signal }),
    client.subscribe('news', () => undefined, undefined, { timeoutMs: 10 }),
  ]);
  controller.abort();
  expect(await outcomes).toMatchObject(codes.map((code) => ({ reason: { code } })));
});
