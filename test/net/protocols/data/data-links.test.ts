/**
 * Tests data links over real sockets: what is delivered, in which order and frames, and which events the handler
 * receives.
 */
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import type { DataMessage } from '../../../../src/core/replication/messages.js';
import { Link } from '../../../../src/net/link/link.js';
import { freePorts } from '../../../support/free-ports.js';
import { waitFor } from '../../../support/wait-for.js';
import { append, closeAll, FAST, LinkPeer, linkSelf, nodeId } from './link-peer.js';

afterEach(closeAll);

/** With this delay, a link does not reconnect during a test. */
const SLOW_TIMEOUTS = { ...FAST, initialDelayMs: 600_000, maxDelayMs: 600_000 };

function failedAttempts({ logger }: LinkPeer): number {
  return logger.records.filter(({ message }) => message === 'data link cannot be established').length;
}

/** n1 sends to n2, and not the reverse. */
async function linkedPair(timings = FAST): Promise<{ a: LinkPeer; b: LinkPeer }> {
  const a = await LinkPeer.open(linkSelf('n1', 11));
  const b = await LinkPeer.open(linkSelf('n2', 22), timings);
  b.links.setPeers([a.address]);
  await waitFor('n2 receives from n1', () => b.events.length > 0);
  return { a, b };
}

test("both ends report a connection, and learn each other's incarnation", async () => {
  const { a, b } = await linkedPair();
  expect(a.links.connectedTo(b.self.nodeId)).toBe(22);
  expect(a.events).toEqual(['connected n2/22']);
  expect(b.events).toEqual(['incoming n1/11']);
  expect(b.links.connectedTo(a.self.nodeId)).toBeUndefined();
});

test('messages arrive once and in order', async () => {
  const { a, b } = await linkedPair();
  for (let index = 1; index <= 1_000; index++) {
    a.links.send(b.self.nodeId, append(index));
    if (index % 7 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await waitFor('all have arrived', () => b.received.length >= 1_000);
  expect(b.indexes).toEqual(Array.from({ length: 1_000 }, (_, i) => i + 1));
  expect(b.received[499]).toEqual(append(500));
});

test('an entry arrives intact although the log released its buffer before it was sent', async () => {
  const { a, b } = await linkedPair();
  const bytes = a.buffers.take(5_000).fill(7);
  a.links.send(b.self.nodeId, append(1, bytes));
  a.buffers.release(bytes);
  expect(a.buffers.idleBytes).toBe(0);
  await waitFor('it has arrived', () => b.received.length > 0);
  expect(b.received).toEqual([append(1, new Uint8Array(5_000).fill(7))]);
  expect(a.buffers.idleBytes).toBeGreaterThan(0);
});

test('all messages of an iteration travel in one frame and arrive together', async () => {
  const { a, b } = await linkedPair();
  for (let index = 1; index <= 100; index++) a.links.send(b.self.nodeId, append(index));
  await waitFor('all have arrived', () => b.received.length === 100);
  expect(b.batches.map((batch) => batch.length)).toEqual([100]);
});

test('messages above the size of a frame have frames of their own', async () => {
  const { a, b } = await linkedPair();
  const large = Array.from({ length: 5 }, (_, i) =>
    append(i + 1, new Uint8Array(LIMITS.maxDataFrameBytes + 5_000_000).fill(i)),
  );
  for (const message of large) a.links.send(b.self.nodeId, message);
  await waitFor('all have arrived', () => b.received.length === large.length);
  const equal = b.received.map((message: DataMessage, i) => {
    const sent = large[i]?.entries[0]?.bytes ?? new Uint8Array(0);
    return message.type === 'append' && Buffer.from(message.entries[0]?.bytes ?? []).equals(sent);
  });
  expect(equal).toEqual(large.map(() => true));
});

test('fast input leaves time in every event-loop iteration for other work', async () => {
  const { a, b } = await linkedPair();
  const count = 40;
  const perIteration = [0];
  const handle = b.onMessages.bind(b);
  b.onMessages = (from, messages) => {
    perIteration.push((perIteration.pop() ?? 0) + messages.length);
    handle(from, messages);
  };
  const nextIteration = (): void => {
    perIteration.push(0);
    if (b.received.length < count) setImmediate(nextIteration);
  };
  setImmediate(nextIteration);
  for (let index = 1; index <= count; index++) {
    a.links.send(b.self.nodeId, append(index, new Uint8Array(200 * 1024)));
  }
  await waitFor('all have arrived', () => b.received.length === count);
  expect(Math.max(...perIteration)).toBeLessThanOrEqual(2);
});

test('each direction between two nodes has its own connection', async () => {
  const { a, b } = await linkedPair();
  a.links.setPeers([b.address]);
  await waitFor('n1 receives from n2', () => b.links.connectedTo(a.self.nodeId) === 11);
  a.links.send(b.self.nodeId, append(1));
  b.links.send(a.self.nodeId, append(2));
  await waitFor('both have arrived', () => a.received.length + b.received.length === 2);
  expect([a.indexes, b.indexes]).toEqual([[2], [1]]);
});

test('a peer that restarts is reached again under its new incarnation', async () => {
  const { a, b } = await linkedPair();
  const { nodeId: id } = b.self;
  await b.links.close();
  await waitFor('the disconnection is detected', () => a.events.includes('disconnected n2/22'));
  expect(a.links.connectedTo(id)).toBeUndefined();
  a.links.send(id, append(1));
  const restarted = await LinkPeer.open(linkSelf('n2', 23));
  restarted.links.setPeers([a.address]);
  await waitFor('it receives from n1', () => a.links.connectedTo(id) === 23);
  a.links.send(id, append(2));
  await waitFor('the message has arrived', () => restarted.received.length > 0);
  expect(a.events).toEqual(['connected n2/22', 'disconnected n2/22', 'connected n2/23']);
  expect(restarted.indexes).toEqual([2]);
});

test('a peer that connects is dialled immediately, whatever the backoff', async () => {
  const [port = 0] = await freePorts(1);
  const a = await LinkPeer.open(linkSelf('n1', 11), SLOW_TIMEOUTS);
  const address = `127.0.0.1:${port}`;
  a.links.setPeers([{ nodeId: nodeId('n2'), dataAddress: address }]);
  await waitFor('the attempt has failed', () => failedAttempts(a) === 1);
  const b = await LinkPeer.open(linkSelf('n2', 22), FAST, address);
  b.links.setPeers([a.address]);
  await waitFor('n1 receives from n2', () => b.links.connectedTo(a.self.nodeId) === 11);
});

test('a backoff is reset once per incarnation, so that failing peers do not trigger each other', async () => {
  const [dead = 0] = await freePorts(1);
  // An attempt starts as the handshake is accepted, but fails later, so only the number of starts is exact.
  const dial = vi.spyOn(Link, 'dial');
  onTestFinished(() => dial.mockRestore());
  const attempts = (): number =>
    dial.mock.calls.filter(([{ introduction }]) => introduction.address === `127.0.0.1:${dead}`).length;
  const a = await LinkPeer.open(linkSelf('n1', 11), SLOW_TIMEOUTS);
  a.links.setPeers([{ nodeId: nodeId('n2'), dataAddress: `127.0.0.1:${dead}` }]);
  await waitFor('the first attempt has failed', () => failedAttempts(a) === 1);
  const handshake = async (generation: number): Promise<void> => {
    const before = a.events.length;
    const b = await LinkPeer.open(linkSelf('n2', generation));
    b.links.setPeers([a.address]);
    await waitFor('n2 has sent its handshake', () => a.events.length > before);
    await b.links.close();
    await waitFor('n2 has disconnected', () => a.events.length > before + 1);
  };
  await handshake(22);
  expect(attempts()).toBe(2);
  await waitFor('the second attempt has failed', () => failedAttempts(a) === 2);
  await handshake(22);
  expect(attempts()).toBe(2);
  await handshake(23);
  expect(attempts()).toBe(3);
});

test('the reconnection of a restarted peer is reported, like its disconnection', async () => {
  const { a, b } = await linkedPair();
  const { dataAddress } = a.address;
  await a.links.close();
  await waitFor('the disconnection is detected', () => b.events.length === 2);
  await LinkPeer.open(linkSelf('n1', 12), FAST, dataAddress);
  await waitFor('the new incarnation is connected', () => b.events.length === 3);
  expect(b.events).toEqual(['incoming n1/11', 'incoming n1/11', 'incoming n1/12']);
});

test('a second connection of a node replaces the first', async () => {
  const { a, b } = await linkedPair(SLOW_TIMEOUTS);
  const duplicate = await LinkPeer.open(linkSelf('n2', 23));
  a.links.send(b.self.nodeId, append(1));
  await waitFor('the message has arrived', () => b.received.length === 1);
  duplicate.links.setPeers([a.address]);
  await waitFor('the first connection is closed', () => b.events.length === 3);
  b.links.setPeers([]);
  expect(a.events.slice(0, 3)).toEqual(['connected n2/22', 'disconnected n2/22', 'connected n2/23']);
  expect(b.events).toEqual(['incoming n1/11', 'messages n1/11', 'incoming n1/11']);
});

test('a removed peer is disconnected in both directions, and others are not', async () => {
  const { a, b } = await linkedPair();
  const c = await LinkPeer.open(linkSelf('n3', 33));
  c.links.setPeers([a.address]);
  a.links.setPeers([b.address, c.address]);
  const received = (): boolean => [b, c].every(({ links }) => links.connectedTo(a.self.nodeId) === 11);
  await waitFor('all are connected', () => received() && a.links.connectedTo(c.self.nodeId) === 33);
  a.links.setPeers([c.address]);
  expect(a.links.connectedTo(b.self.nodeId)).toBeUndefined();
  await waitFor('the close is reported', () => a.events.includes('disconnected n2/22'));
  await waitFor('n2 notices', () => b.events.includes('disconnected n1/11'));
  expect(a.links.connectedTo(c.self.nodeId)).toBe(33);
  expect(c.events).toEqual(expect.arrayContaining(['connected n1/11', 'incoming n1/11']));
  expect(c.events).toHaveLength(2);
});

test('a peer is reached at its new address', async () => {
  const { b } = await linkedPair();
  const moved = await LinkPeer.open(linkSelf('n1', 12));
  b.links.setPeers([moved.address]);
  await waitFor('n2 receives it', () => b.events.length === 3);
  expect(b.events).toEqual(['incoming n1/11', 'incoming n1/11', 'incoming n1/12']);
});

test('messages sent without a connection are dropped', async () => {
  const { a, b } = await linkedPair();
  const stranger = nodeId('n9');
  a.links.send(stranger, append(1));
  expect(a.links.unsentBytes(stranger)).toBe(0);
  a.links.setPeers([b.address]);
  b.links.send(a.self.nodeId, append(1));
  await waitFor('n1 receives from n2', () => b.links.connectedTo(a.self.nodeId) !== undefined);
  b.links.send(a.self.nodeId, append(2));
  await waitFor('a message has arrived', () => a.received.length > 0);
  expect(a.indexes).toEqual([2]);
});

test('traffic is counted at both ends', async () => {
  const { a, b } = await linkedPair();
  for (let index = 1; index <= 10; index++) a.links.send(b.self.nodeId, append(index, new Uint8Array(1_000)));
  await waitFor('all have arrived', () => b.received.length === 10);
  const count = (peer: LinkPeer, direction: string): number[] =>
    (['dataLinkMessages', 'dataLinkBytes'] as const).map(
      (metric) =>
        peer.metrics.countersOf(metric).find(({ labels }) => labels['direction'] === direction)?.value.total ?? 0,
    );
  expect(count(a, 'sent')[0]).toBe(10);
  expect(count(b, 'received')[0]).toBe(10);
  expect(count(b, 'received')[1]).toBeGreaterThan(10_000);
});

test('after close the handler gets no calls, and the port is free', async () => {
  const { a, b } = await linkedPair();
  const { port } = b.links;
  const { address } = b;
  a.links.send(b.self.nodeId, append(1));
  await Promise.all([a.links.close(), b.links.close()]);
  a.links.setPeers([address]);
  a.links.send(b.self.nodeId, append(2));
  expect(a.events).toEqual(['connected n2/22']);
  expect(b.events).toEqual(['incoming n1/11']);
  const next = await LinkPeer.open(linkSelf('n2'), FAST, `127.0.0.1:${port}`);
  expect(next.links.port).toBe(port);
});

test('a port in use or an invalid address is an error with a remedy', async () => {
  const [port = 0] = await freePorts(1);
  const listen = `127.0.0.1:${port}`;
  await LinkPeer.open(linkSelf('n1'), FAST, listen);
  await expect(LinkPeer.open(linkSelf('n2'), FAST, listen)).rejects.toMatchObject({ code: 'PORT_IN_USE' });
  await expect(LinkPeer.open(linkSelf('n2'), FAST, 'nowhere')).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});
