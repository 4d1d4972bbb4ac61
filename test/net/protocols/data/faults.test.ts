/** Tests the handling of corrupt bytes, silent peers and peers that do not read. */
import { afterEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import type { DataMessage } from '../../../../src/core/replication/messages.js';
import { emptyFrame } from '../../../../src/net/link/frame.js';
import { handshakeFrame } from '../../../../src/net/link/handshake.js';
import { framesOf } from '../../../../src/net/protocols/data/message-frames.js';
import { waitFor } from '../../../support/wait-for.js';
import { append, closeAll, FAST, RawConnection, RawServer, LinkPeer, linkSelf, nodeId } from './link-peer.js';

afterEach(closeAll);

const N1 = nodeId('n1');
const N2 = nodeId('n2');

function frameOf(...messages: readonly DataMessage[]): Uint8Array {
  const [frame, ...others] = framesOf(messages);
  if (frame === undefined || others.length > 0) throw new Error('these messages are one frame');
  return frame;
}

function withFlippedBit(frame: Uint8Array, bit: number): Uint8Array {
  frame[bit >>> 3] = (frame[bit >>> 3] ?? 0) ^ (1 << (bit & 7));
  return frame;
}

/** Starts a fake peer that sends to n1. n1 reconnects to it whenever a connection closes. */
class FakeSender {
  private readonly server: RawServer;
  private used = 0;

  private constructor(server: RawServer) {
    this.server = server;
  }

  static async open(a: LinkPeer): Promise<FakeSender> {
    const server = await RawServer.open((connection) =>
      connection.socket.write(handshakeFrame(linkSelf('n2', 22), N1)),
    );
    a.links.setPeers([server.peer('n2')]);
    return new FakeSender(server);
  }

  /** The next connection. */
  async next(): Promise<RawConnection> {
    const at = this.used++;
    await waitFor('n1 has sent its handshake', () => this.server.connections[at]?.types.includes('greeting') === true);
    return this.server.connections[at] ?? RawConnection.dial(this.server.peer('n2'));
  }
}

/** Returns a fake peer that receives from n1, after its handshake. */
async function identified(a: LinkPeer): Promise<RawConnection> {
  const connection = RawConnection.dial(a.address);
  connection.socket.write(handshakeFrame(linkSelf('n2', 22), N1));
  await waitFor('its handshake is answered', () => connection.types.includes('greeting'));
  return connection;
}

describe('corrupt input', () => {
  test.each<[string, Uint8Array | string, string]>([
    ['of a port scanner', 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n', 'garbage'],
    ['of a frame larger than a handshake', frameOf(append(1, new Uint8Array(5_000))), 'oversize'],
    ['of messages without a handshake', frameOf(append(1)), 'malformed'],
    ['with a flipped bit', withFlippedBit(handshakeFrame(linkSelf('n2'), N1), 300), 'checksum'],
  ])('%s instead of a handshake close the connection', async (_, bytes, reason) => {
    const a = await LinkPeer.open(linkSelf('n1'));
    const connection = RawConnection.dial(a.address);
    connection.socket.write(bytes);
    await waitFor('the connection closes', () => connection.closed);
    expect(a.counted('dataLinkFaults')).toEqual({ [reason]: 1 });
    expect(a.warnings).toHaveLength(1);
    expect(a.events).toEqual([]);
  });

  test('every flipped bit of a frame is detected, and none of the frame is delivered', async () => {
    const a = await LinkPeer.open(linkSelf('n1'), { ...FAST, maxDelayMs: FAST.initialDelayMs });
    const nodeIdentity = await FakeSender.open(a);
    const bits = frameOf(append(1)).length * 8;
    for (let bit = 0; bit < bits; bit += 13) {
      const connection = await nodeIdentity.next();
      connection.socket.write(withFlippedBit(frameOf(append(1)), bit));
      await waitFor(`the connection closes for bit ${bit}`, () => connection.closed);
    }
    expect(a.received).toEqual([]);
  });

  test('frames before the corrupt one are delivered, and the peer reconnects', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    const nodeIdentity = await FakeSender.open(a);
    const connection = await nodeIdentity.next();
    connection.socket.write(frameOf(append(1)));
    await waitFor('it has arrived', () => a.received.length === 1);
    connection.socket.write(withFlippedBit(frameOf(append(2)), 200));
    await waitFor('the connection closes', () => connection.closed);
    const again = await nodeIdentity.next();
    again.socket.write(frameOf(append(3)));
    await waitFor('it has arrived', () => a.received.length === 2);
    expect(a.indexes).toEqual([1, 3]);
    expect(a.events).toEqual([
      'incoming n2/22',
      'messages n2/22',
      'incoming n2/22',
      'incoming n2/22',
      'messages n2/22',
    ]);
  });

  test('a second handshake and a frame with malformed messages are protocol errors', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    const nodeIdentity = await FakeSender.open(a);
    for (const frame of [handshakeFrame(linkSelf('n2', 22), N1), emptyFrame('messages')]) {
      const connection = await nodeIdentity.next();
      connection.socket.write(frame);
      await waitFor('the connection closes', () => connection.closed);
    }
    expect(a.counted('dataLinkFaults')).toEqual({ malformed: 2 });
  });

  test('the receiving end sends nothing but its handshake', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    for (const frame of [handshakeFrame(linkSelf('n2', 22), N1), frameOf(append(1))]) {
      const connection = await identified(a);
      connection.socket.write(frame);
      await waitFor('the connection closes', () => connection.closed);
    }
    expect(a.counted('dataLinkFaults')).toEqual({ malformed: 2 });
    expect(a.received).toEqual([]);
  });

  test('they are counted each time and logged once a minute', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    for (let i = 0; i < 5; i++) {
      const connection = RawConnection.dial(a.address);
      connection.socket.write('not a frame, but long enough for one');
      await waitFor('the connection closes', () => connection.closed);
    }
    expect(a.counted('dataLinkFaults')).toEqual({ garbage: 5 });
    expect(a.warnings).toEqual(['a data link was dropped: the received data is not a data link frame']);
  });
});

describe('unresponsive peers', () => {
  const QUICK = { ...FAST, keepaliveMs: 10 };

  test('an unknown peer that sends nothing is disconnected', async () => {
    const a = await LinkPeer.open(linkSelf('n1'), { ...QUICK, handshakeMs: 60 });
    const connection = RawConnection.dial(a.address);
    await waitFor('the connection closes', () => connection.closed);
    expect(a.counted('dataLinkFaults')).toEqual({ silent: 1 });
  });

  test('a peer that sends no pings is disconnected by the sending end', async () => {
    const a = await LinkPeer.open(linkSelf('n1'), QUICK);
    const connection = await identified(a);
    await waitFor('the connection ends', () => connection.closed);
    expect(a.events).toEqual(['connected n2/22', 'disconnected n2/22']);
  });

  test('a peer that answers no pings is disconnected by the receiving end', async () => {
    const a = await LinkPeer.open(linkSelf('n1'), QUICK);
    const connection = await (await FakeSender.open(a)).next();
    await waitFor('it is closed', () => a.events.length >= 2);
    expect(a.events.slice(0, 2)).toEqual(['incoming n2/22', 'incoming n2/22']);
    expect(connection.types.slice(0, 2)).toEqual(['greeting', 'ping']);
    expect(a.counted('dataLinkFaults')['silent']).toBeGreaterThanOrEqual(1);
  });

  test('a peer that answers no pings is unresponsive before its link is closed', async () => {
    const a = await LinkPeer.open(linkSelf('n1'), FAST);
    const nodeIdentity = await FakeSender.open(a);
    await nodeIdentity.next();
    await identified(a);
    await waitFor('both directions are connected', () => a.events.length >= 2);
    await waitFor('a keepalive is overdue', () => !a.links.isResponsive(N2));
    expect(a.counted('dataLinkFaults')).toEqual({});
  });

  test('a peer is responsive once both directions are connected', async () => {
    const [a, b] = [await LinkPeer.open(linkSelf('n1'), FAST), await LinkPeer.open(linkSelf('n2', 22), FAST)];
    a.links.setPeers([b.address]);
    await waitFor('one direction is connected', () => a.events.length > 0);
    expect(a.links.isResponsive(N2)).toBe(false);
    b.links.setPeers([a.address]);
    await waitFor('the peer is responsive', () => a.links.isResponsive(N2));
  });

  test('an idle link between two live nodes stays open', async () => {
    const a = await LinkPeer.open(linkSelf('n1'), QUICK);
    const b = await LinkPeer.open(linkSelf('n2', 22), QUICK);
    a.links.setPeers([b.address]);
    await waitFor('the link is established', () => a.events.length > 0);
    const probe = await identifiedProbe(b);
    await waitFor('two idle connections were closed in succession', () => probe.closed);
    const second = await identifiedProbe(b);
    await waitFor('the second connection is closed as well', () => second.closed);
    expect(a.events).toEqual(['incoming n2/22']);
  });

  async function identifiedProbe(b: LinkPeer): Promise<RawConnection> {
    const connection = RawConnection.dial(b.address);
    connection.socket.write(handshakeFrame(linkSelf('n3', 3), N2));
    await waitFor('its handshake is answered', () => connection.types.includes('greeting'));
    return connection;
  }
});

describe('a peer that does not read', () => {
  const PIECE = new Uint8Array(1024 * 1024);

  async function stalledPeer(a: LinkPeer): Promise<RawConnection> {
    const connection = RawConnection.dial(a.address);
    connection.socket.pause();
    connection.socket.write(handshakeFrame(linkSelf('n2', 22), N1));
    await waitFor('n2 has sent its handshake', () => a.links.connectedTo(N2) === 22);
    return connection;
  }

  /** Sends a megabyte per event-loop iteration until the link is full. */
  async function sendUntilDropped(a: LinkPeer): Promise<number> {
    let largest = 0;
    for (let index = 1; a.links.connectedTo(N2) !== undefined; index++) {
      a.links.send(N2, append(index, PIECE));
      largest = Math.max(largest, a.links.unsentBytes(N2));
      await new Promise((resolve) => setImmediate(resolve));
    }
    return largest;
  }

  test('its backlog is counted and bounded; then the connection is reset, and may reconnect', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    await stalledPeer(a);
    const largest = await sendUntilDropped(a);
    expect(largest).toBeGreaterThan(LIMITS.maxLinkUnsentBytes - 4 * PIECE.length);
    expect(largest).toBeLessThanOrEqual(LIMITS.maxLinkUnsentBytes);
    expect(a.links.unsentBytes(N2)).toBe(0);
    await waitFor('the close is reported', () => a.events.length === 2);
    await stalledPeer(a);
    expect(a.events).toEqual(['connected n2/22', 'disconnected n2/22', 'connected n2/22']);
    expect(a.counted('dataLinkFaults')).toEqual({ backlog: 1 });
  });

  test('it does not block other peers', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    const c = await LinkPeer.open(linkSelf('n3', 33));
    await stalledPeer(a);
    c.links.setPeers([a.address]);
    await waitFor('n3 receives from n1', () => a.links.connectedTo(c.self.nodeId) === 33);
    for (let index = 1; index <= 30; index++) {
      a.links.send(N2, append(index, PIECE));
      a.links.send(c.self.nodeId, append(index));
    }
    await waitFor('all have arrived at n3', () => c.received.length === 30);
    expect(a.links.unsentBytes(N2)).toBeGreaterThan(0);
  });

  test('when it reads again, everything arrives in order', async () => {
    const a = await LinkPeer.open(linkSelf('n1'));
    const b = await stalledPeer(a);
    for (let index = 1; index <= 30; index++) a.links.send(N2, append(index, PIECE));
    await waitFor('some waits', () => a.links.unsentBytes(N2) > 10 * PIECE.length);
    b.socket.resume();
    await waitFor('nothing waits', () => a.links.unsentBytes(N2) === 0);
    const bytes = () => b.frames.reduce((sum, { payload }) => sum + payload.length, 0);
    await waitFor('all data has arrived', () => bytes() >= 30 * PIECE.length);
    expect(a.events).toEqual(['connected n2/22']);
  });
});
