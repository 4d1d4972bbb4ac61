/** Tests what the client does and reports when a request gets no normal reply. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { DcacheError, type ErrorCode } from '../../src/base/errors.js';
import { DcacheClient } from '../../src/client/client.js';
import type { DcacheClientOptions } from '../../src/client/options.js';
import { FakeNode, mapAnswers, type Answer } from '../support/fake-node.js';
import { freePorts } from '../support/free-ports.js';
import { raftTopology, withoutWriteIds } from '../support/topology.js';
import { MAX_WAIT_MS } from '../support/until.js';
import { waitFor } from '../support/wait-for.js';

const cleanups: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function fakeNode(answer: Answer = mapAnswers()): Promise<FakeNode> {
  const node = await FakeNode.start(answer);
  cleanups.push(() => node.kill());
  return node;
}

function clientOf(nodes: readonly (FakeNode | string)[], options: DcacheClientOptions = {}): DcacheClient {
  const endpoints = nodes.map((node) => (typeof node === 'string' ? node : node.address));
  const client = new DcacheClient({ endpoints, ...options });
  cleanups.push(() => client.close());
  return client;
}

/** Returns a client that is already connected, so that a short timeout does not have to cover connecting. */
async function connectedClientOf(node: FakeNode, options: DcacheClientOptions = {}): Promise<DcacheClient> {
  const client = clientOf([node], options);
  const { answer } = node;
  node.answer = mapAnswers();
  await client.count({ timeoutMs: MAX_WAIT_MS });
  node.answer = answer;
  node.received.length = 0;
  return client;
}

const never: Answer = () => new Promise(() => undefined);

/** Fails with `code` the first time, then answers. */
function failingOnce(code: ErrorCode): Answer {
  const then = mapAnswers();
  let failed = false;
  return (request, timeoutMs) => {
    if (failed) return then(request, timeoutMs);
    failed = true;
    throw new DcacheError(code, 'made up by the test');
  };
}

async function unreachable(): Promise<string> {
  const [port] = await freePorts(1);
  return `127.0.0.1:${port}`;
}

/**
 * Returns an address whose first connection is accepted but stays silent, as on a very busy node. Later connections
 * reach `node`.
 */
async function initiallyBusy(node: FakeNode): Promise<string> {
  let connections = 0;
  const server = createServer((socket) => {
    if (connections++ === 0) return;
    const { port } = new URL(`tcp://${node.address}`);
    const upstream = connect(Number(port), '127.0.0.1');
    socket.on('error', () => upstream.destroy()).pipe(upstream);
    upstream.on('error', () => socket.destroy()).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  cleanups.push(() => {
    server.close();
    return Promise.resolve();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe('a request that is definitely not applied', () => {
  test.each<ErrorCode>(['NO_LEADER', 'OVERLOADED', 'SHUTTING_DOWN'])('is sent again after %s', async (code) => {
    const node = await fakeNode(failingOnce(code));
    const client = clientOf([node]);
    expect((await client.set('key', 'v')).applied).toBe(true);
    expect(node.received).toHaveLength(2);
  });

  test('is sent to the next endpoint if the first does not respond', async () => {
    const node = await fakeNode();
    const client = clientOf([await unreachable(), node]);
    await client.set('key', 'v');
    expect(await client.get('key')).toBe('v');
  });

  test('fails with UNREACHABLE if no endpoint responds', async () => {
    const client = clientOf([await unreachable(), await unreachable()]);
    await expect(client.set('key', 'v')).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
  });

  test('keeps retrying unless the connection is refused', async () => {
    const node = await fakeNode();
    expect((await clientOf([await initiallyBusy(node)]).set('key', 'v')).applied).toBe(true);
  });

  test('fails immediately when every node reports that too few are up', async () => {
    const tooFew: Answer = () => {
      throw new DcacheError('NOT_ENOUGH_NODES', '1 of 3 nodes up, 2 needed');
    };
    const nodes = [await fakeNode(tooFew), await fakeNode(tooFew)];
    await expect(clientOf(nodes).set('key', 'v')).rejects.toMatchObject({ code: 'NOT_ENOUGH_NODES' });
    expect(nodes.map(({ received }) => received.length)).toEqual([1, 1]);
  });

  test('is retried if a cluster that has served the client briefly reports too few nodes', async () => {
    let calls = 0;
    const node = await fakeNode(() => {
      if (++calls === 2) throw new DcacheError('NOT_ENOUGH_NODES', '2 of 4 nodes up, 3 needed');
      return { type: 'set', applied: true, version: calls, old: null };
    });
    const client = clientOf([node]);
    await client.set('key', 'v');
    expect((await client.set('key', 'v')).version).toBe(3);
  });

  test('fails at its deadline with the last reason', async () => {
    const node = await fakeNode(() => {
      throw new DcacheError('NO_LEADER', 'no leader elected yet');
    });
    const client = await connectedClientOf(node, { timeoutMs: 1_000 });
    await expect(client.set('key', 'v')).rejects.toMatchObject({ code: 'NO_LEADER' });
    expect(node.received.length).toBeGreaterThan(1);
  });

  test('is not retried if it is invalid', async () => {
    const node = await fakeNode(() => {
      throw new DcacheError('INVALID_ARGUMENT', 'made up by the test');
    });
    await expect(clientOf([node]).set('key', 'v')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(node.received).toHaveLength(1);
  });
});

// With write IDs the client resolves such a write instead, which attempts.test.ts covers.
describe('a connection to an older cluster that breaks while requests are in flight', () => {
  async function broken(ask: (client: DcacheClient) => Promise<unknown>, options: DcacheClientOptions = {}) {
    const dying = await fakeNode(never);
    const other = await fakeNode();
    for (const node of [dying, other]) node.setTopology(withoutWriteIds(raftTopology()));
    const answer = ask(clientOf([dying, other], options));
    answer.catch(() => undefined);
    await waitFor('the request arrives', () => dying.received.length === 1);
    await dying.kill();
    return { answer, other };
  }

  test('leaves the outcome of a write unknown, and the write is not sent again', async () => {
    const { answer, other } = await broken((client) => client.set('key', 'v'));
    await expect(answer).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
    expect(other.received).toHaveLength(0);
  });

  test('does not fail a read, which is retried on another node', async () => {
    const { answer, other } = await broken((client) => client.get('key'));
    expect(await answer).toBeUndefined();
    expect(other.received).toHaveLength(1);
  });

  test('does not fail a write either with retryUnknownWrites', async () => {
    const { answer, other } = await broken((client) => client.set('key', 'v'), { retryUnknownWrites: true });
    expect(await answer).toMatchObject({ applied: true });
    expect(other.received).toHaveLength(1);
  });

  test('leaves a write unknown if its retry fails, because the first attempt may have been applied', async () => {
    const dying = await fakeNode(never);
    const other = await fakeNode(() => {
      throw new DcacheError('INVALID_ARGUMENT', 'made up by the test');
    });
    for (const node of [dying, other]) node.setTopology(withoutWriteIds(raftTopology()));
    const answer = clientOf([dying, other], { retryUnknownWrites: true }).set('key', 'v');
    answer.catch(() => undefined);
    await waitFor('the request arrives', () => dying.received.length === 1);
    await dying.kill();
    await expect(answer).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', cause: { code: 'INVALID_ARGUMENT' } });
  });
});

describe('a deadline', () => {
  test('leaves the outcome of a write unknown', async () => {
    const node = await fakeNode(never);
    const client = await connectedClientOf(node);
    const answer = client.set('key', 'v', { timeoutMs: 50 });
    await expect(answer).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
  });

  test('that has passed says nothing about the nodes that were not tried', async () => {
    const [first, second] = [await unreachable(), await unreachable()];
    const answer = clientOf([first, second]).count({ timeoutMs: 1 });
    await expect(answer).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
    await expect(answer).rejects.not.toThrow('none of 2 nodes');
  });

  test('during an upload to a node that responds means overload', async () => {
    const node = await fakeNode();
    const sockets: Socket[] = [];
    const proxy = createServer((socket) => {
      const upstream = connect(Number(new URL(`tcp://${node.address}`).port), '127.0.0.1');
      socket.on('error', () => upstream.destroy()).pipe(upstream);
      upstream.on('error', () => socket.destroy()).pipe(socket);
      sockets.push(socket);
    }).listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const client = clientOf([address]);
    cleanups.push(() => {
      proxy.close();
      for (const socket of sockets) socket.destroy();
      return Promise.resolve();
    });
    await client.count({ timeoutMs: MAX_WAIT_MS });
    for (const socket of sockets) socket.unpipe();
    const answer = client.set('key', 'v'.repeat(16 * 1024 * 1024), { timeoutMs: 2_000 });
    await waitFor('the upload has begun', () => sockets.some(({ readableLength }) => readableLength > 0));
    node.setTopology(raftTopology([address], address));
    await expect(answer).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
  });

  test('of a request reaches the node, less the time for which it was queued', async () => {
    let reported = 0;
    const node = await fakeNode((_request, timeoutMs) => ({ type: 'count', keys: (reported = timeoutMs) }));
    const startMs = performance.now();
    await clientOf([node]).count({ timeoutMs: 123_456 });
    expect(reported).toBeLessThanOrEqual(123_456);
    expect(reported).toBeGreaterThanOrEqual(Math.floor(123_456 - (performance.now() - startMs)));
  });

  test('applies to one request and does not affect the others', async () => {
    const answers = mapAnswers();
    const node = await fakeNode((request, ms) =>
      request.type === 'count' ? never(request, ms) : answers(request, ms),
    );
    const client = await connectedClientOf(node);
    const slow = client.count({ timeoutMs: 60 });
    slow.catch(() => undefined);
    await client.set('key', 'v');
    expect(await client.get('key')).toBe('v');
    await expect(slow).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  });
});

describe('an AbortSignal', () => {
  test('that is aborted already sends nothing', async () => {
    const node = await fakeNode();
    const answer = clientOf([node]).set('key', 'v', { signal: AbortSignal.abort() });
    await expect(answer).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'not-done' });
    expect(node.received).toHaveLength(0);
  });

  test.each(['write', 'read'])('aborts a %s in flight, and reports its outcome', async (kind) => {
    const node = await fakeNode(never);
    const client = clientOf([node]);
    const controller = new AbortController();
    const { signal } = controller;
    const answer = kind === 'write' ? client.set('key', 'v', { signal }) : client.get('key', { signal });
    answer.catch(() => undefined);
    await waitFor('the request arrives', () => node.received.length === 1);
    controller.abort();
    const code = kind === 'write' ? 'OUTCOME_UNKNOWN' : 'CANCELLED';
    await expect(answer).rejects.toMatchObject({ code });
  });

  test('stops the retries of a request', async () => {
    const node = await fakeNode(() => {
      throw new DcacheError('NO_LEADER', 'no leader elected yet');
    });
    const controller = new AbortController();
    const answer = clientOf([node], { timeoutMs: 60_000 }).get('key', { signal: controller.signal });
    answer.catch(() => undefined);
    await waitFor('the request is retried', () => node.received.length >= 2);
    controller.abort();
    await expect(answer).rejects.toMatchObject({ code: 'CANCELLED' });
  });

  test('of one getOrSet caller cancels its wait, but not the shared computation', async () => {
    const client = clientOf([await fakeNode()]);
    let produce: (value: string) => void = () => undefined;
    const made = new Promise<string>((resolve) => (produce = resolve));
    const controller = new AbortController();
    const abortAndProduce = (): Promise<string> => client.get('key').then(() => (controller.abort(), made));
    const given = client.getOrSet('key', abortAndProduce, { signal: controller.signal });
    const waiting = client.getOrSet('key', () => 'another');
    await expect(given).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    produce('made');
    expect(await waiting).toBe('made');
  });
});

describe('close', () => {
  test('lets the requests in flight complete, and accepts no more', async () => {
    let release: () => void = () => undefined;
    const held = new Promise<void>((resolve) => (release = resolve));
    const node = await fakeNode(async () => {
      await held;
      return { type: 'count', keys: 7 };
    });
    const client = clientOf([node]);
    const answer = client.count();
    await waitFor('the request arrives', () => node.received.length === 1);
    const closed = client.close();
    await expect(client.count()).rejects.toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-done' });
    release();
    expect(await answer).toBe(7);
    await closed;
    await waitFor('the node sees the session close', () => node.sessions === 0);
  });

  test('of an unused client is a no-op, even when repeated', async () => {
    const client = new DcacheClient({ endpoints: [await unreachable()] });
    await client.close();
    await client.close();
  });
});

test.each<[string, DcacheClientOptions]>([
  ['no endpoints', { endpoints: [] }],
  ['an endpoint without a port', { endpoints: ['localhost'] }],
  ['an endpoint with port 0', { endpoints: ['localhost:0'] }],
  ['a timeout of 0', { timeoutMs: 0 }],
  ['a timeout that is no number', { timeoutMs: NaN }],
])('a client with %s cannot be created', (_name, options) => {
  expect(() => new DcacheClient(options)).toThrow(expect.objectContaining({ code: 'CONFIG_INVALID' }));
});

test.each([
  { what: 'ends in that millisecond already', changed: false, applied: true, reported: true },
  { what: 'is missing', changed: false, applied: false, reported: false },
])('expire of a key that $what: $reported', async ({ changed, applied, reported }) => {
  const node = await fakeNode(() => ({ type: 'expire', changed, applied }));
  expect(await clientOf([node]).expire('key', 1_000)).toBe(reported);
});
