/** Tests which node the client connects to, and how requests are routed. */
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { NodeClient } from '../../src/client/node-client.js';
import { BatchPacer } from '../../src/net/grpc/session/batch-pacer.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { heldPort } from '../support/held-port.js';
import { raftTopology } from '../support/topology.js';
import { LONG_TIMEOUT_MS, waitFor } from '../support/wait-for.js';

const nodes: FakeNode[] = [];
const clients: DcacheClient[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close();
  for (const node of nodes.splice(0)) await node.kill();
});

/** Starts nodes that share one store. The one at `leader` leads. */
async function cluster(count: number, leader: number): Promise<FakeNode[]> {
  const answers = mapAnswers();
  const started = await Promise.all(Array.from({ length: count }, () => FakeNode.start(answers)));
  nodes.push(...started);
  elect(started, leader);
  return started;
}

function elect(members: readonly FakeNode[], leader: number): void {
  const topology = raftTopology(
    members.map(({ address }) => address),
    members[leader]?.address ?? '',
  );
  for (const node of members) node.setTopology(topology);
}

function clientOf(...members: (FakeNode | undefined)[]): DcacheClient {
  const client = new DcacheClient({ endpoints: members.map((node) => node?.address ?? '') });
  clients.push(client);
  return client;
}

test('requests go straight to the leader once a node has named it', async () => {
  const [n1, n2, n3] = await cluster(3, 2);
  const client = clientOf(n1);
  await client.set('a', '1');
  await waitFor('the client knows the leader', () => n3?.sessions === 1 || n1?.sessions === 0);
  await client.set('b', '2');
  expect(await client.get('b')).toBe('2');
  expect(n3?.received.map(({ type }) => type)).toEqual(['set', 'get']);
  expect(n2?.received).toEqual([]);
  await waitFor('the first connection is closed', () => n1?.sessions === 0);
});

test('requests follow the leadership when it moves', async () => {
  const members = await cluster(3, 0);
  const [n1, n2] = members;
  const client = clientOf(n1);
  await client.set('a', '1');
  expect(n1?.received).toHaveLength(1);
  elect(members, 1);
  await waitFor('the client knows the new leader', () => n1?.sessions === 0);
  await client.set('b', '2');
  expect(n2?.received).toHaveLength(1);
});

test('a discovered node is used when the configured ones are gone', async () => {
  const members = await cluster(3, 0);
  const [n1, n2] = members;
  const client = clientOf(n1);
  await client.set('a', '1');
  await n1?.kill();
  await client.set('b', '2');
  expect(await client.get('b')).toBe('2');
  expect(n2?.received.length).toBeGreaterThan(0);
});

test('a node that names a dead leader is not trusted', async () => {
  const members = await cluster(3, 0);
  const [n1, n2] = members;
  const client = clientOf(n1, n2);
  await client.set('a', '1');
  await n1?.kill();
  await client.set('b', '2');
  await client.set('c', '3');
  expect(n2?.received).toHaveLength(2);
});

test('the requests of one iteration leave in one message', async () => {
  const [n1] = await cluster(1, 0);
  const client = clientOf(n1);
  await client.count();
  const batches = vi.spyOn(BatchPacer.prototype, 'beginBatch');
  onTestFinished(() => batches.mockRestore());
  await Promise.all(Array.from({ length: 100 }, (_, i) => client.set(`key ${i}`, 'v')));
  expect(n1?.received.filter(({ type }) => type === 'set')).toHaveLength(100);
  expect(batches).toHaveBeenCalledTimes(1);
});

test('requests do not wait for an unreachable leader address, as behind forwarded ports', async () => {
  const [n1] = await cluster(1, 0);
  if (n1 === undefined) throw new Error('there is one node');
  const sockets: Socket[] = [];
  const silent = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const leader = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  n1.setTopology(raftTopology([n1.address, leader], leader));
  const client = clientOf(n1);
  await client.set('a', '0');
  await waitFor('the client tries the leader', () => sockets.length > 0);
  const send = vi.spyOn(NodeClient.prototype, 'send');
  onTestFinished(() => send.mockRestore());
  for (let i = 1; i <= 20; i++) await client.set('a', `${i}`);
  // No request was first queued for the leader.
  expect(send.mock.contexts.map((node) => node instanceof NodeClient && node.address)).toEqual(
    Array(20).fill(n1.address),
  );
  expect(n1.received).toHaveLength(21);
  for (const socket of sockets) socket.destroy();
  silent.close();
});

test.each([0, 1])(
  'a request moves on from a slow handshake, and uses endpoint %i if that completes first',
  async (first) => {
    const node = await FakeNode.start(mapAnswers());
    nodes.push(node);
    const ports = [await heldPort(node.address), await heldPort(node.address)] as const;
    const client = new DcacheClient({ endpoints: ports.map(({ address }) => address) });
    clients.push(client);
    const written = client.set('a', '1', { timeoutMs: LONG_TIMEOUT_MS });
    await waitFor('the client tries the second endpoint', () => ports[1].accepted.length > 0);
    ports[first]?.release();
    expect(await written).toMatchObject({ applied: true });
  },
);
