/** Tests a link between two nodes, both of which are sockets in this process. n1 connects and n2 listens. */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { freePorts } from '../../../src/bench/cluster/free-ports.js';
import { LinkProxies } from '../../../src/bench/cluster/link-proxies.js';
import { NEEDS_LINUX } from '../../support/requirements.js';
import { until } from '../../support/until.js';

const HELD = { type: 'held' } as const;
const OPEN = { type: 'open' } as const;
const OTHER = { nodeId: 'n4', host: '127.0.1.4', advertisedHost: '127.0.2.4' };

class TestSocket {
  received = '';
  closed = false;
  readonly socket: Socket;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding('latin1').on('data', (text: string) => (this.received += text));
    socket.on('error', () => undefined);
    socket.on('close', () => (this.closed = true));
  }

  async has(text: string): Promise<void> {
    await until(`"${text}" arrives`, () => this.received.endsWith(text));
  }
}

async function cut(node: string, other: string): Promise<void> {
  await Promise.all([proxies.set(node, other, HELD), proxies.set(other, node, HELD)]);
}

/** Makes round trips over an open link. Bytes written earlier to any other open link have arrived by then. */
async function roundTripsOnOtherLink(): Promise<void> {
  const echo = createServer((socket) => socket.on('error', () => undefined).pipe(socket)).listen(port, OTHER.host);
  await once(echo, 'listening');
  const peer = new TestSocket(connect(port, OTHER.advertisedHost));
  for (const text of ['first', 'second']) {
    peer.socket.write(text);
    await peer.has(text);
  }
  peer.socket.end();
  await new Promise((resolve) => echo.close(resolve));
}

let server: Server;
let port = 0;
let proxies: LinkProxies;
let one: TestSocket;
let two: TestSocket;

// The proxy finds a connection's owner in /proc, and only Linux has all of 127.0.0.0/8 on loopback.
describe('a link', NEEDS_LINUX, () => {
  beforeEach(async () => {
    const [clientPort = 0, controlPort = 0, dataPort = 0] = await freePorts(3);
    port = dataPort;
    const ports = { clientPort, controlPort, dataPort, redisPort: 0, redisClusterPort: 0 };
    const addresses = { nodeId: 'n2', host: '127.0.1.2', advertisedHost: '127.0.2.2', ...ports };
    proxies = new LinkProxies();
    await proxies.open([addresses, { ...OTHER, ...ports }], () => new Map([['n1', process.pid]]));
    server = createServer((socket) => (two = new TestSocket(socket))).listen(dataPort, '127.0.1.2');
    const accepted = once(server, 'connection');
    one = new TestSocket(connect(dataPort, '127.0.2.2'));
    await accepted;
    one.socket.write('hello');
    await two.has('hello');
  });

  afterEach(async () => {
    one.socket.destroy();
    two.socket.destroy();
    await proxies.close();
    await new Promise((resolve) => server.close(resolve));
  });

  test('forwards bytes in both directions, and propagates a close', async () => {
    two.socket.write('welcome');
    await one.has('welcome');
    one.socket.end('bye');
    await two.has('bye');
    await until('both ends are closed', () => one.closed && two.closed);
  });

  test('blocks one direction and forwards the other', async () => {
    await proxies.set('n1', 'n2', HELD);
    one.socket.write(' held');
    two.socket.write('passes');
    await one.has('passes');
    expect(two.received).toBe('hello');
    await proxies.set('n1', 'n2', OPEN);
    await two.has('hello held');
  });

  test('that is cut passes nothing until it is restored, and then everything in order', async () => {
    await cut('n1', 'n2');
    for (let i = 0; i < 50; i++) one.socket.write(String(i % 10));
    two.socket.write('held as well');
    await roundTripsOnOtherLink();
    expect([one.received, two.received]).toEqual(['', 'hello']);
    await Promise.all([proxies.set('n1', 'n2', OPEN), proxies.set('n2', 'n1', OPEN)]);
    await Promise.all([two.has('0123456789'.repeat(5)), one.has('held as well')]);
  });

  test('does not affect other connections', async () => {
    await cut('n3', 'n2');
    one.socket.write('!');
    await two.has('!');
  });

  test('that is slow delays bytes and keeps their order', async () => {
    const latencies = [60, 0, 30];
    await proxies.set('n1', 'n2', { type: 'slow', latencyMs: () => latencies.shift() ?? 0, bytesPerMs: 1_000 });
    const sentAtMs = performance.now();
    for (const text of ['a', 'b', 'c']) {
      one.socket.write(text);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await two.has('abc');
    expect(performance.now() - sentAtMs).toBeGreaterThanOrEqual(59);
  });

  test('that is slow passes no more than its bandwidth', async () => {
    await proxies.set('n1', 'n2', { type: 'slow', latencyMs: () => 0, bytesPerMs: 10_000 });
    const sentAtMs = performance.now();
    one.socket.write('x'.repeat(1_500_000));
    await until('all data has arrived', () => two.received.length === 1_500_005);
    expect(performance.now() - sentAtMs).toBeGreaterThanOrEqual(149);
  });

  test('that is reset closes its connections, and can be reopened', async () => {
    expect(proxies.reset('n1', 'n3')).toBe(0);
    expect(proxies.reset('n2', 'n1')).toBe(1);
    await until('both ends are closed', () => one.closed && two.closed);
    const accepted = once(server, 'connection');
    one = new TestSocket(connect(port, '127.0.2.2'));
    await accepted;
    one.socket.write('again');
    await two.has('again');
  });
});
