/** Tests a client whose cluster has fallen silent, or has been replaced by a new one. */
import { connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ClusterWatch } from '../../src/client/cluster-watch.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { DcacheClient, type DcacheClientOptions } from '../../src/index.js';
import { FakeNode } from '../support/fake-node.js';
import { raftTopology } from '../support/topology.js';
import { MAX_WAIT_MS } from '../support/until.js';
import { storeAnswers } from './store-node.js';

const [OLD, NEW] = ['a', 'b'].map((digit) => digit.repeat(32)) as [string, string];
const POLL = { timeout: MAX_WAIT_MS };

async function startNode(clusterId: string, answer = storeAnswers()): Promise<FakeNode> {
  const node = await FakeNode.start(answer);
  node.setTopology({ ...raftTopology(), writeIds: true, clusterId });
  onTestFinished(() => node.kill());
  return node;
}

/** An address that can be frozen, or moved to another node. */
class Endpoint {
  address = '';
  private readonly sockets: Socket[] = [];
  private isFrozen = false;
  private node: FakeNode;

  private constructor(node: FakeNode) {
    this.node = node;
  }

  static async of(node: FakeNode): Promise<Endpoint> {
    const endpoint = new Endpoint(node);
    const server = createServer((socket) => endpoint.relay(socket));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    endpoint.address = `127.0.0.1:${(server.address() as { port: number }).port}`;
    onTestFinished(() => {
      endpoint.moveTo(node);
      server.close();
    });
    return endpoint;
  }

  setFrozen(isFrozen: boolean): void {
    this.isFrozen = isFrozen;
    for (const socket of this.sockets) socket[isFrozen ? 'pause' : 'resume']();
  }

  moveTo(node: FakeNode): void {
    this.node = node;
    for (const socket of this.sockets.splice(0)) socket.destroy();
  }

  private relay(client: Socket): void {
    const node = connect(Number(this.node.address.split(':')[1]), '127.0.0.1');
    for (const [from, to] of [
      [client, node],
      [node, client],
    ] as const) {
      from
        .on('data', (bytes) => to.write(bytes))
        .on('error', () => to.destroy())
        .on('close', () => to.destroy());
      this.sockets.push(from);
      if (this.isFrozen) from.pause();
    }
  }
}

async function open(
  options: DcacheClientOptions = {},
): Promise<{ client: DcacheClient; endpoints: Endpoint[]; node: FakeNode }> {
  const node = await startNode(OLD);
  const endpoints = await Promise.all([1, 2, 3].map(() => Endpoint.of(node)));
  // A call that waited for its timeout would fail the test.
  const client = new DcacheClient({
    endpoints: endpoints.map(({ address }) => address),
    timeoutMs: 600_000,
    ...options,
  });
  await client.set('k', 'old');
  return { client, endpoints, node };
}

test('calls do not wait for a silent cluster, and use it again when it responds', async () => {
  const { client, endpoints } = await open();
  for (const endpoint of endpoints) endpoint.setFrozen(true);
  const patient = client.get('k');
  const write = client.set('other', 'v', { failFast: true }).catch((error: unknown) => error);
  expect(await client.getOrSet('k', () => 'computed')).toBe('computed');
  expect(await write).toMatchObject({ outcome: 'unknown' });
  for (const call of [client.get('k', { failFast: true }), client.set('k', 'lost', { failFast: true })])
    await expect(call).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
  for (const endpoint of endpoints) endpoint.setFrozen(false);
  await expect.poll(() => client.getOrSet('k', () => 'computed'), POLL).toBe('old');
  expect(await patient).toBe('old');
  await client.close();
});

test('a cluster is not silent while one of its nodes responds', async () => {
  const { client, endpoints } = await open({ failFast: true });
  for (const endpoint of endpoints.slice(0, 2)) endpoint.setFrozen(true);
  expect(await client.getOrSet('k', () => 'computed')).toBe('old');
  for (const endpoint of endpoints) endpoint.setFrozen(false);
  await client.close();
});

test('a client adopts a new cluster, and does not repeat a write in doubt there', async () => {
  const { client, endpoints, node } = await open({ retryUnknownWrites: true });
  const onChange = vi.fn();
  client.on('clusterChange', onChange);
  const successor = await startNode(NEW);
  const isTheWrite = (request: KvRequest): boolean => request.type === 'increment';
  node.answer = () => new Promise(() => endpoints.forEach((endpoint) => endpoint.moveTo(successor)));
  await expect(client.increment('counter')).rejects.toMatchObject({ outcome: 'unknown' });
  await expect.poll(() => client.get('k').catch(String), POLL).toBeUndefined();
  await client.set('counter', '7');
  expect(onChange.mock.calls).toEqual([[{ clusterId: NEW, previousClusterId: OLD }]]);
  expect(successor.received.filter(isTheWrite)).toEqual([]);
  await client.close();
});

test('one stray node does not mislead a client whose cluster is silent', async () => {
  const { client, endpoints } = await open();
  const stray = await startNode(NEW);
  endpoints[0]!.moveTo(stray);
  for (const endpoint of endpoints.slice(1)) endpoint.setFrozen(true);
  expect(await client.getOrSet('k', () => 'computed')).toBe('computed');
  const survey = vi.spyOn(ClusterWatch.prototype as unknown as { conclude(): void }, 'conclude');
  onTestFinished(() => survey.mockRestore());
  await expect.poll(() => survey.mock.calls.length, POLL).toBeGreaterThan(1);
  for (const endpoint of endpoints) endpoint.setFrozen(false);
  await expect.poll(() => client.get('k'), POLL).toBe('old');
  expect(stray.received).toEqual([]);
  await client.close();
});
