/** Tests Pub/Sub between nodes over their real client ports. */
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { ClientServer } from '../../../../src/net/grpc/client-server.js';
import { Link } from '../../../../src/net/link/link.js';
import type { Message, Subject, Subscriber } from '../../../../src/net/protocols/pubsub/channels.js';
import type { PubSub } from '../../../../src/net/protocols/pubsub/pubsub.js';
import { PeerLink } from '../../../../src/net/protocols/pubsub/peer-link.js';
import { realScheduler } from '../../../../src/platform/system/real-timers.js';
import type { Topology } from '../../../../src/service/topology.js';
import { FakeCache, NO_ADMIN } from '../../../support/fake-cache.js';
import { newPubSub } from '../../../support/fake-pubsub.js';
import { freePorts } from '../../../support/free-ports.js';
import { raftTopology } from '../../../support/topology.js';
import { waitFor } from '../../../support/wait-for.js';

const CLUSTER = 'c'.repeat(32);
const CHANNEL = Buffer.from('news');
const refuse = (): Promise<never> => Promise.reject(new Error('unexpected request'));

const nodes = new Set<FakeNode>();
afterEach(async () => {
  await Promise.all([...nodes].map((node) => node.stop()));
});

class FakeNode {
  readonly pubSub: PubSub;
  private readonly address: string;
  private readonly cache: FakeCache;
  private readonly server: ClientServer;

  constructor(address: string, topology: () => Topology) {
    this.address = address;
    this.cache = new FakeCache(refuse, topology());
    const { service } = this.cache;
    this.pubSub = newPubSub(service.topology, address);
    this.server = new ClientServer(...([service, NO_ADMIN, NULL_LOGGER, undefined, undefined, this.pubSub] as const));
    nodes.add(this);
  }

  async start(): Promise<this> {
    await this.server.listen(this.address);
    return this;
  }

  exclude({ address }: FakeNode): void {
    this.cache.setTopology({ ...this.cache.service.topology.current, excluded: [address] });
  }

  async stop(): Promise<void> {
    nodes.delete(this);
    this.pubSub.close();
    await this.server.close(0);
  }
}

class Received implements Subscriber {
  readonly texts: string[] = [];

  onGap(): void {
    this.texts.push('gap');
  }

  onMessage({ data }: Message, pattern: Uint8Array | undefined): void {
    this.texts.push(
      `${pattern === undefined ? '' : `${Buffer.from(pattern).toString()}: `}${Buffer.from(data).toString()}`,
    );
  }
}

async function cluster(count: number): Promise<{ readonly start: (i: number) => Promise<FakeNode> }> {
  const addresses = (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const topology = (): Topology => ({ ...raftTopology(addresses), clusterId: CLUSTER });
  return { start: (i) => new FakeNode(addresses[i] ?? '', topology).start() };
}

const publish = (node: FakeNode, text: string, isSharded = false): Promise<number> =>
  node.pubSub.publish(isSharded, CHANNEL, Buffer.from(text));

async function listen(node: FakeNode, subject: Subject = 'channel', name = CHANNEL): Promise<Received> {
  const received = new Received();
  await node.pubSub.subscribe(subject, [name], received);
  return received;
}

test('a subscriber on any node receives messages published on any other, in order, and is counted', async () => {
  const { start } = await cluster(3);
  const [a, b, c] = [await start(0), await start(1), await start(2)];
  const named = await listen(b);
  const byPattern = await listen(c, 'pattern', Buffer.from('n*'));
  const sharded = await listen(a, 'shard');
  const counts = await Promise.all(Array.from({ length: 500 }, (_, i) => publish(a, String(i))));
  expect(counts).toEqual(counts.map(() => 2));
  expect(named.texts).toEqual(counts.map((_, i) => String(i)));
  expect(byPattern.texts).toEqual(counts.map((_, i) => `n*: ${i}`));
  expect(await publish(b, 'for the shard', true)).toBe(1);
  expect(sharded.texts).toEqual(['for the shard']);
  expect(await c.pubSub.count('channel', [CHANNEL, Buffer.from('other')])).toEqual([1, 0]);
  expect((await a.pubSub.names('pattern')).map(String)).toEqual([String(Uint8Array.from(Buffer.from('n*')))]);
});

test('every node knows the confirmed subscriptions, until they end or their node stops', async () => {
  const { start } = await cluster(3);
  const [a, b] = [await start(0), await start(1)];
  const known = ({ pubSub }: FakeNode, isSharded = false): number =>
    pubSub.receiversOf(isSharded, CHANNEL, () => undefined);
  const many = new Received();
  await a.pubSub.subscribe(
    'channel',
    [...Array.from({ length: 5_000 }, (_, i) => Buffer.from(`c${i}`)), CHANNEL],
    many,
  );
  await listen(a, 'shard');
  await listen(b, 'pattern', Buffer.from('n*'));
  await listen(b, 'pattern', Buffer.from('n'));
  expect([known(a), known(b), known(b, true)]).toEqual([2, 2, 1]);
  const c = await start(2);
  await waitFor('the new node has the counts', () => known(c) === 2);
  a.pubSub.unsubscribe('channel', [CHANNEL], many);
  await b.stop();
  await waitFor('the counts have fallen', () => known(a) + known(c) === 0);
});

test('a confirmed subscriber misses nothing, even at a node that has just returned', async () => {
  const { start } = await cluster(2);
  const a = await start(0);
  // The node is down, and the publisher does not wait for it.
  expect(await publish(a, 'before')).toBe(0);
  for (let round = 0; round < 5; round++) {
    const b = await start(1);
    const received = await listen(b);
    expect(await publish(a, `round ${round}`)).toBe(1);
    expect(received.texts).toEqual([`round ${round}`]);
    await b.stop();
  }
});

test('other subscribers receive everything while a node dies', async () => {
  const { start } = await cluster(3);
  const [a, b, c] = [await start(0), await start(1), await start(2)];
  const received = await listen(b);
  await listen(c);
  const counts: Promise<number>[] = [];
  for (let i = 0; i < 300; i++) {
    counts.push(publish(a, String(i)));
    if (i === 100) void c.stop();
    if (i % 10 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await Promise.all(counts);
  await waitFor('all have arrived', () => received.texts.length === 300);
  expect(received.texts).toEqual(counts.map((_, i) => String(i)));
});

test('a client that has unsubscribed receives nothing more', async () => {
  const { start } = await cluster(2);
  const [a, b] = [await start(0), await start(1)];
  const received = await listen(b);
  await publish(a, '1');
  b.pubSub.unsubscribe('channel', [CHANNEL], received);
  expect(await publish(a, '2')).toBe(0);
  expect(received.texts).toEqual(['1']);
});

test('a message of many megabytes arrives intact', async () => {
  const { start } = await cluster(2);
  const [a, b] = [await start(0), await start(1)];
  let bytes = 0;
  await b.pubSub.subscribe('channel', [CHANNEL], { onMessage: ({ data }) => (bytes = data.length) });
  expect(await a.pubSub.publish(false, CHANNEL, Buffer.alloc(40 * 1024 * 1024))).toBe(1);
  expect(bytes).toBe(40 * 1024 * 1024);
});

test('a publisher does not wait for a silent node, which gets the messages when it resumes', async () => {
  const { start } = await cluster(2);
  const [a, b] = [await start(0), await start(1)];
  const received = await listen(b);
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(PeerLink.prototype, 'flush').mockReturnValue();
  vi.spyOn(Link.prototype, 'isResponsive', 'get').mockReturnValue(false);
  expect([await publish(a, '1'), await publish(a, '2')]).toEqual([0, 0]);
  vi.restoreAllMocks();
  expect(await publish(a, '3')).toBe(1);
  expect(received.texts).toEqual(['1', '2', '3']);
});

test('a publisher does not wait for an excluded node, whose subscribers still get the messages', async () => {
  const { start } = await cluster(2);
  const [a, b] = [await start(0), await start(1)];
  const received = await listen(b);
  a.exclude(b);
  expect([await publish(a, '1'), await publish(a, '2'), received.texts]).toEqual([0, 0, []]);
  await waitFor('both have arrived', () => received.texts.join() === '1,2');
});

test.each([true, false])(
  'a lost link tells subscribers of a gap only if a message was in flight: %s',
  async (isInFlight) => {
    const { start } = await cluster(2);
    const [a, b] = [await start(0), await start(1)];
    const take = vi.spyOn(b.pubSub, 'take');
    const received = await listen(b);
    const lost = isInFlight && publish(a, 'lost');
    take.mock.calls[0]?.[0].close();
    await lost;
    await waitFor('the link is back', () => take.mock.calls.length === 2);
    const later = await listen(b);
    await publish(a, 'next');
    expect([received.texts, later.texts]).toEqual([isInFlight ? ['gap', 'next'] : ['next'], ['next']]);
  },
);

test('a node whose keepalive is overdue is counted if it answers soon afterwards', async () => {
  const { start } = await cluster(2);
  const [a, b] = [await start(0), await start(1)];
  await listen(b);
  onTestFinished(() => void vi.restoreAllMocks());
  const flush = vi.spyOn(PeerLink.prototype, 'flush').mockReturnValue();
  vi.spyOn(Link.prototype, 'isResponsive', 'get').mockReturnValue(false);
  const timers = vi.spyOn(realScheduler, 'after');
  const first = publish(a, '1');
  await waitFor('several silence checks have passed', () => timers.mock.calls.length > 5);
  flush.mockRestore();
  expect(await Promise.all([first, publish(a, '2')])).toEqual([1, 1]);
});

test('more messages than the backlog of a link holds are all delivered and counted', async () => {
  const { start } = await cluster(2);
  const [a, b] = [await start(0), await start(1)];
  const received: unknown[] = [];
  await b.pubSub.subscribe('channel', [CHANNEL], { onMessage: ({ data }) => received.push(data[0]) });
  const borrowed = Buffer.alloc(1024 * 1024);
  const numbers = Array.from({ length: 220 }, (_, i) => i);
  const counts = await Promise.all(numbers.map((i) => a.pubSub.publish(false, CHANNEL, borrowed.fill(i))));
  expect([counts, received]).toEqual([numbers.map(() => 1), numbers]);
});
