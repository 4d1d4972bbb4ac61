/**
 * Tests both ends of a Session stream on a real connection. The cache is scripted, because only the transport is under
 * test.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { finished } from '../../../src/base/paced.js';
import { signalOf } from '../../../src/protocol/programs.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { asStagedProgram } from '../../../src/protocol/staged-program.js';
import { UnresponsiveAddress } from '../../../src/net/grpc/channel.js';
import { ClientServer } from '../../../src/net/grpc/client-server.js';
import { SessionClient } from '../../../src/net/grpc/session/session-client.js';
import { SessionForwarder } from '../../../src/net/grpc/session/session-forwarder.js';
import type { Topology } from '../../../src/service/topology.js';
import { forward } from '../../support/callers.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';
import { raftTopology } from '../../support/topology.js';
import { MAX_WAIT_MS } from '../../support/until.js';
import { beforeTimeout, LONG_TIMEOUT_MS, waitFor } from '../../support/wait-for.js';

const key = Uint8Array.of(1);
const GET = { type: 'get', key } as const;
const SET = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
const MISS: KvReply = { type: 'get', value: null, version: 0 };
const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };

interface ReceivedRequest {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  readonly forwarded: boolean;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: unknown) => void;
}

/** Keeps requests until the test answers them. */
class ScriptedCache extends FakeCache {
  readonly received: ReceivedRequest[] = [];

  constructor() {
    super(
      (request, timeoutMs, forwarded) =>
        new Promise((resolve, reject) => this.received.push({ request, timeoutMs, forwarded, resolve, reject })),
      raftTopology(['a:1', 'b:1'], 'a:1'),
    );
  }
}

let cache: ScriptedCache;
let server: ClientServer;
let port: number;
let client: SessionClient;
let topologies: Topology[];

beforeEach(async () => {
  cache = new ScriptedCache();
  server = new ClientServer(cache.service, NO_ADMIN, NULL_LOGGER);
  port = await server.listen('127.0.0.1:0');
  topologies = [];
  client = new SessionClient(`127.0.0.1:${port}`, (topology) => topologies.push(topology));
});

afterEach(async () => {
  client.close();
  await server.close(0);
});

const ask = (request: KvRequest, timeoutMs = MAX_WAIT_MS): Promise<KvReply> =>
  client.execute(request, timeoutMs, false);
const failureOf = (reply: Promise<unknown>): Promise<unknown> => reply.catch((error: unknown) => error);
const arrive = (count: number): Promise<void> =>
  waitFor(`${count} requests have arrived`, () => cache.received.length >= count);

test('a forwarder reports a port that a request could not connect to, until it is open again', async () => {
  const address = `127.0.0.1:${port}`;
  const forwarder = new SessionForwarder(() => '');
  await server.close(0);
  expect(forwarder.cannotConnect(address)).toBe(false);
  await new Promise((onFailure) => forwarder.forward(address, GET, MAX_WAIT_MS, { onReply: onFailure, onFailure }));
  expect(forwarder.cannotConnect(address)).toBe(true);
  server = new ClientServer(cache.service, NO_ADMIN, NULL_LOGGER);
  await server.listen(address);
  await waitFor('it has connected without a request', () => !forwarder.cannotConnect(address));
  forwarder.close();
});

test.each(['is abandoned', 'loses its session'])(
  'a forwarded staged read that %s stops at its executor',
  async (how) => {
    const [forwarder, controller] = [new SessionForwarder(() => ''), new AbortController()];
    const script = { program: finished(asStagedProgram([key], key)), readsOnly: true, signal: controller.signal };
    const read: KvRequest = { type: 'transaction', key, unchanged: [], requests: [GET], script };
    const failure = failureOf(forward(forwarder, `127.0.0.1:${port}`, read, LONG_TIMEOUT_MS));
    await arrive(1);
    const signal = signalOf(cache.received[0]!.request);
    expect(signal?.aborted).toBe(false);
    if (how === 'is abandoned') controller.abort();
    else forwarder.close();
    await waitFor('the executor is told', () => signal?.aborted === true);
    expect(await failure).toBeInstanceOf(DcacheError);
    forwarder.close();
  },
);

test('a forwarder reaches a node whose handshake takes longer than the connect timeout', async () => {
  const listener = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const accepted = once(listener, 'connection');
  const address = `127.0.0.1:${(listener.address() as AddressInfo).port}`;
  const forwarder = new SessionForwarder(() => '');
  await new Promise((onFailure) => forwarder.forward(address, GET, MAX_WAIT_MS, { onReply: onFailure, onFailure }));
  expect(forwarder.cannotConnect(address)).toBe(true);
  const [socket] = (await accepted) as [Socket];
  listener.close();
  const relay = Promise.allSettled([pipeline(socket, connect(port, '127.0.0.1'), socket)]);
  await waitFor('the first connection is established', () => !forwarder.cannotConnect(address));
  forwarder.close();
  socket.destroy();
  await relay;
});

describe('a session', () => {
  test('carries requests and replies, in any completion order', async () => {
    const replies = [ask(GET), client.execute(SET, 170_000, true)];
    await arrive(2);
    expect(cache.received.map(({ request, timeoutMs, forwarded }) => [request.type, timeoutMs, forwarded])).toEqual([
      ['get', expect.closeTo(MAX_WAIT_MS, -4), false],
      ['set', expect.closeTo(170_000, -4), true],
    ]);
    cache.received[1]?.resolve(DONE);
    expect(await replies[1]).toEqual(DONE);
    cache.received[0]?.resolve(MISS);
    expect(await replies[0]).toEqual(MISS);
    expect(client.pending).toBe(0);
  });

  test('can be opened before the first request, and an unreachable node is no error until then', async () => {
    expect(client.isConnected).toBe(false);
    await client.prepare();
    expect(client.isConnected).toBe(true);
    await waitFor('the topology arrives', () => topologies.length > 0);
    await server.close(0);
    const unreachable = new SessionClient(`127.0.0.1:${port}`);
    await unreachable.prepare();
    expect(unreachable.isConnected).toBe(false);
    expect(await failureOf(unreachable.execute(GET, MAX_WAIT_MS, false))).toMatchObject({ code: 'UNREACHABLE' });
    unreachable.close();
  });

  test('accepts thousands of requests in one iteration', async () => {
    const replies = Array.from({ length: 3_000 }, () => ask(GET));
    await arrive(3_000);
    for (const { resolve } of cache.received) resolve(MISS);
    expect(await Promise.all(replies)).toHaveLength(3_000);
  });

  test('carries more than one batch, in both directions', async () => {
    const value = new Uint8Array(600_000).fill(7);
    const replies = Array.from({ length: 6 }, () => ask({ ...SET, value }));
    await arrive(6);
    for (const { request, resolve } of cache.received) {
      expect(request.type === 'set' && request.value.length).toBe(value.length);
      resolve({ type: 'set', applied: true, version: 1, old: value });
    }
    for (const reply of await Promise.all(replies)) {
      expect(reply.type === 'set' && reply.old !== null && Buffer.compare(reply.old, value)).toBe(0);
    }
  });

  test('rejects an invalid request without passing it on, and continues', async () => {
    const failure = await failureOf(ask({ type: 'get', key: new Uint8Array(0) }));
    expect(failure).toMatchObject({ code: 'KEY_TOO_LARGE', outcome: 'not-done' });
    expect(cache.received).toEqual([]);
    const reply = ask(GET);
    await arrive(1);
    cache.received[0]?.resolve(MISS);
    expect(await reply).toEqual(MISS);
  });

  test('propagates errors with their code and message', async () => {
    const reply = failureOf(ask(SET));
    await arrive(1);
    cache.received[0]?.reject(new DcacheError('NOT_ENOUGH_NODES', '1 of 3 nodes up'));
    expect(await reply).toMatchObject({ code: 'NOT_ENOUGH_NODES', message: '1 of 3 nodes up' });
  });

  test('sends the topology first, and again when it has changed', async () => {
    void failureOf(ask(GET));
    await waitFor('the topology arrives', () => topologies.length === 1);
    cache.setTopology(raftTopology(['a:1', 'b:1'], 'b:1'));
    await waitFor('the change arrives', () => topologies.length === 2);
    expect(topologies.map(({ leader }) => leader)).toEqual(['a:1', 'b:1']);
  });
});

describe('when a session breaks', () => {
  test('a write in flight has an unknown outcome, and a read has no effect', async () => {
    const failures = [failureOf(ask(SET)), failureOf(ask(GET))];
    await arrive(2);
    await server.close(0);
    expect(await failures[0]).toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
    expect(await failures[1]).toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
  });

  test('later requests reconnect', async () => {
    const broken = failureOf(ask(GET));
    await arrive(1);
    await server.close(0);
    await broken;
    server = new ClientServer(cache.service, NO_ADMIN, NULL_LOGGER);
    await server.listen(`127.0.0.1:${port}`);
    // Only the first request on the old connection may notice that it is closed.
    const reply = failureOf(ask(GET)).then((answer) => (answer instanceof DcacheError ? ask(GET) : answer));
    await arrive(2);
    cache.received[1]?.resolve(MISS);
    expect(await reply).toEqual(MISS);
  });

  test('a closed port is reported immediately, as not applied', async () => {
    await server.close(0);
    const failure = await beforeTimeout('the write fails', failureOf(ask(SET, LONG_TIMEOUT_MS)));
    expect(failure).toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
    // The connect timeout has the same code as a refused connection.
    expect(failure).not.toBeInstanceOf(UnresponsiveAddress);
  });

  test('because it is closed locally, a write in flight has an unknown outcome', async () => {
    const failure = failureOf(ask(SET));
    await arrive(1);
    client.close();
    expect(await failure).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await failureOf(ask(SET))).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-done' });
  });
});

describe('a request that is abandoned', () => {
  test('after its timeout, the outcome of a write is unknown', async () => {
    await client.prepare();
    const failures = [failureOf(ask(SET, 50)), failureOf(ask(GET, 50))];
    expect(await failures[0]).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    expect(String(await failures[0])).toContain('the write may or may not have been applied');
    expect(String(await failures[1])).toMatch(/did not reply within 50 ms to a read$/);
  });

  test('before it was sent, is definitely not applied', async () => {
    const abort = new AbortController();
    abort.abort();
    expect(await failureOf(client.execute(SET, MAX_WAIT_MS, false, abort.signal))).toMatchObject({ code: 'CANCELLED' });
    expect(client.pending).toBe(0);
  });

  test('in flight has an unknown outcome, and its late reply is not mistaken for another', async () => {
    const abort = new AbortController();
    const failure = failureOf(client.execute(SET, MAX_WAIT_MS, false, abort.signal));
    await arrive(1);
    abort.abort();
    expect(await failure).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    cache.received[0]?.resolve(DONE);
    const reply = ask(GET);
    await arrive(2);
    cache.received[1]?.resolve(MISS);
    expect(await reply).toEqual(MISS);
  });
});

describe('a node that stops', () => {
  test('answers accepted requests before it closes the session', async () => {
    const reply = ask(SET);
    await arrive(1);
    const closed = server.close(30_000);
    cache.received[0]?.resolve(DONE);
    expect(await reply).toEqual(DONE);
    await closed;
  });

  test('reports that requests still in transit are definitely not applied', async () => {
    const first = ask(GET);
    await arrive(1);
    cache.received[0]?.resolve(MISS);
    await first;
    const failure = failureOf(ask(SET));
    await server.close(30_000);
    expect(await failure).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-done' });
    expect(cache.received).toHaveLength(1);
  });

  test('does not wait for idle clients', async () => {
    const first = ask(GET);
    await arrive(1);
    cache.received[0]?.resolve(MISS);
    await first;
    await beforeTimeout('the server has closed', server.close(LONG_TIMEOUT_MS));
  });
});
