/** Tests connections between nodes on real ports: handshakes, streams, refusals and broken connections. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterEach, beforeEach, describe, onTestFinished, expect, test, vi } from 'vitest';
import type { ControlMessage } from '../../../../src/actors/control/control-message.js';
import type { ControlSender, JoinAnswer, PeerAddress, PeerHandler } from '../../../../src/actors/control/ports.js';
import type { BackoffRange } from '../../../../src/base/backoff.js';
import { DcacheError } from '../../../../src/base/errors.js';
import type { NodeId } from '../../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import type { Heartbeat, HeartbeatReply } from '../../../../src/core/cluster/leases/heartbeat.js';
import type { NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import type { PeerMessage } from '../../../../src/core/raft/messages.js';
import { PeerLink } from '../../../../src/net/grpc/peer/peer-link.js';
import { PeerServer } from '../../../../src/net/grpc/peer/peer-server.js';
import { GrpcPeerTransport } from '../../../../src/net/grpc/peer/peer-transport.js';
import { MAGIC } from '../../../../src/net/link/frame.js';
import { Link } from '../../../../src/net/link/link.js';
import { incarnationOf } from '../../../core/cluster/some-maps.js';
import { nodeIdentity } from '../../../core/cluster/some-members.js';
import { directoryOf, reportOf } from '../../../support/directories.js';
import { waitFor } from '../../../support/wait-for.js';

/** A node that has only the transport. */
class Peer implements PeerHandler {
  readonly transport: GrpcPeerTransport;
  readonly received: PeerMessage[] = [];
  readonly control: { readonly from: ControlSender; readonly message: ControlMessage }[] = [];
  readonly refusals: string[] = [];
  readonly unreachable: number[] = [];
  connections = 0;
  mode: NodeIdentity['mode'] = 'raft';
  /** Its reason for refusing peers. */
  refuses: DcacheError | undefined;
  joinAnswer: JoinAnswer = { type: 'ask-leader', controlAddress: undefined };
  readonly joinsToReplace: boolean[] = [];
  private readonly raftId: number;
  private server = this.newServer();

  constructor(raftId: number, pauses?: BackoffRange) {
    this.raftId = raftId;
    this.transport = new GrpcPeerTransport(undefined, pauses);
    this.transport.serve(this);
    open.push(this);
  }

  /** Resolves with its address. */
  async listen(address = '127.0.0.1:0'): Promise<PeerAddress> {
    this.server = this.newServer();
    const port = await this.server.listen(address);
    this.server.serve(this);
    return { raftId: this.raftId, nodeId: `n${this.raftId}`, controlAddress: `127.0.0.1:${port}` };
  }

  private newServer(): PeerServer {
    return new PeerServer(NULL_LOGGER, (identified) => this.transport.onHandshake(identified));
  }

  stopListening(): Promise<void> {
    return this.server.close();
  }

  async close(): Promise<void> {
    this.transport.close();
    await this.server.close();
  }

  nodeIdentity(): NodeIdentity {
    const { raftId, mode } = this;
    return nodeIdentity(`n${raftId}`, { raftId, mode, incarnation: raftId });
  }

  admitPeer(): void {
    if (this.refuses !== undefined) throw this.refuses;
  }

  onPeerMessages(messages: readonly PeerMessage[]): void {
    this.received.push(...messages);
  }

  onControl(from: ControlSender, message: ControlMessage): void {
    this.control.push({ from, message });
  }

  onJoinRequest(_identity: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    this.joinsToReplace.push(replaces);
    return Promise.resolve(this.joinAnswer);
  }

  onSnapshotStream(): Promise<never> {
    return Promise.reject(new DcacheError('INVALID_ARGUMENT', 'nobody sends snapshots here'));
  }

  onPeerConnected(): void {
    this.connections++;
  }

  onPeerUnreachable(raftId: number): void {
    this.unreachable.push(raftId);
  }

  onRefusedByPeer(nodeId: string, message: string): void {
    this.refusals.push(`${nodeId}: ${message}`);
  }
}

const open: Peer[] = [];
afterEach(() => Promise.all(open.splice(0).map((peer) => peer.close())));

const heartbeat = (readCounter: number): PeerMessage => ({
  type: 'heartbeat',
  to: 2,
  from: 1,
  term: 1,
  commit: 0,
  readCounter,
});
const append = (data: Uint8Array): PeerMessage => {
  const entries = [{ term: 1, index: 1, type: 'normal', data }] as const;
  return { type: 'append', to: 2, from: 1, term: 1, prevIndex: 0, prevTerm: 0, commit: 0, entries };
};
const connected = (peer: Peer): Promise<void> =>
  waitFor('the connection is open', () => peer.transport.connected().has(2));

async function connectedPair(): Promise<{ one: Peer; two: Peer; address: PeerAddress }> {
  const [one, two] = [new Peer(1), new Peer(2)];
  const address = await two.listen();
  one.transport.setPeers([address]);
  await connected(one);
  return { one, two, address };
}

test.each([
  ['ecc', true],
  ['raft', false],
] as const)('in %s mode, whether links rest is %s (I168 e)', async (mode, rests) => {
  const dial = vi.spyOn(Link, 'dial');
  onTestFinished(() => void vi.restoreAllMocks());
  const [one, two] = [new Peer(1), new Peer(2)];
  two.mode = mode;
  one.transport.setPeers([await two.listen()]);
  await connected(one);
  expect(dial.mock.calls.map(([{ timings }]) => timings.rest !== undefined)).toEqual([rests, rests]);
});

describe.each(['links', 'streams'])('over %s', (over) => {
  beforeEach(() => {
    if (over === 'links') return;
    const openLinks = vi.spyOn(PeerLink.prototype as unknown as { openLinks(): Promise<undefined> }, 'openLinks');
    openLinks.mockResolvedValue(undefined);
    return () => openLinks.mockRestore();
  });

  test('messages arrive, each stream in order', async () => {
    const { one, two } = await connectedPair();
    one.transport.send([heartbeat(1), append(Uint8Array.of(7)), heartbeat(2), append(Uint8Array.of(8))]);
    await waitFor('all have arrived', () => two.received.length === 4);
    const of = (type: string): PeerMessage[] => two.received.filter((message) => message.type === type);
    expect(of('heartbeat')).toEqual([heartbeat(1), heartbeat(2)]);
    expect(of('append')).toEqual([append(Uint8Array.of(7)), append(Uint8Array.of(8))]);
  });

  test('messages to an unknown or unconnected peer are dropped, because Raft resends them', async () => {
    const { one, two } = await connectedPair();
    one.transport.send([{ ...heartbeat(1), to: 9 }, heartbeat(2)]);
    await waitFor('the other one has arrived', () => two.received.length === 1);
    expect(two.received).toEqual([heartbeat(2)]);
  });

  const FULL_HEARTBEAT: Heartbeat = {
    ...incarnationOf(1),
    zone: 'rack-7',
    sequence: 3,
    answeredIn: 2,
    mapIndex: 9,
    letGo: [{ group: 1, epoch: 2 }],
    declarations: [{ group: 1, position: 0, epoch: 2, learner: incarnationOf(2), joinIndex: 7 }],
    brokenJoins: [{ group: 2, joinIndex: 8 }],
    unacknowledged: [{ nodeId: incarnationOf(3).nodeId, ageMs: 40 }],
    lastIndexes: [{ group: 0, index: 2 ** 40 }],
    freeBytes: 2 ** 35,
    mostPlaces: 9,
    loads: [{ group: 3, bytes: 2 ** 34, diskBytes: 2 ** 33, processor: 250_000 }],
    parityDisk: { cacheBytes: 2 ** 25, smallShardBytes: 2 ** 21, maxBytes: Number.MAX_SAFE_INTEGER },
    packedFrom: 4,
    leaving: true,
    halting: true,
    resumes: [
      {
        group: 2,
        incarnation: 2 ** 47,
        isJournaled: true,
        isPartial: true,
        logs: [{ position: 1, appliedIndex: 2 ** 40, appliedEpoch: 3, lastIndex: 2 ** 41, lastEpoch: 4 }],
        dictionaries: [{ number: 3, digest: 2 ** 32 - 1 }],
      },
    ],
    offeredDictionary: { number: 3, bytes: Uint8Array.of(1, 2), isZstandard: true },
    keepsCopy: true,
    commitsWaiting: [0, 3],
    adopting: [2],
    retained: [
      {
        group: 1,
        readyJoinIndex: 9,
        partitions: [{ position: 1, lastIndex: 7, lastEpoch: 2, asOfMs: 2 ** 41, lostRecords: 3 }],
      },
    ],
    refillPaused: true,
    disconnected: ['n3' as NodeId],
    damaged: [{ group: 3, epoch: 4 }],
  };
  const FULL_REPLY: HeartbeatReply = {
    incarnation: incarnationOf(1).incarnation,
    sequence: 3,
    term: 2,
    leaseMs: 500,
    exceptGroups: [],
    mapIndex: 9,
    letGo: [{ group: 1, epoch: 2 }],
    handOver: [{ group: 2, epoch: 3 }],
    leaveRefused: true,
    unreachable: ['n3' as NodeId],
    awaitingRoom: [{ group: 2, epoch: 7 }],
    troubles: [
      { group: 1, epoch: 2, over: [incarnationOf(1).nodeId], silent: [incarnationOf(2).nodeId], isLost: true },
    ],
  };

  test('heartbeats and replies arrive intact, with their sender', async () => {
    const { one, two } = await connectedPair();
    const messages: ControlMessage[] = [
      { type: 'heartbeat', heartbeat: FULL_HEARTBEAT },
      { type: 'heartbeat-reply', reply: FULL_REPLY },
    ];
    for (const message of messages) one.transport.sendControl(2, message);
    one.transport.send([heartbeat(1)]);
    for (const message of messages) one.transport.sendControl(9, message);
    await waitFor('they have arrived', () => two.control.length === 2 && two.received.length === 1);
    expect(two.control.map(({ message }) => message)).toEqual(messages);
    expect(two.control[0]?.from).toMatchObject({ nodeId: 'n1', raftId: 1 });
  });

  test('discovery messages arrive intact', async () => {
    const { one, two } = await connectedPair();
    const directory = { ...directoryOf('n1 n2 n2', [3]), usedNames: [2] };
    const messages: ControlMessage[] = [
      { type: 'directory', directory },
      { type: 'node-report', report: { ...reportOf(1), usedNames: [1] }, inherited: directory },
      { type: 'node-report', report: reportOf(1, false), inherited: undefined },
      { type: 'failover', request: { index: 1, epoch: 7 } },
    ];
    for (const message of messages) one.transport.sendControl(2, message);
    await waitFor('they have arrived', () => two.control.length === messages.length);
    expect(two.control.map(({ message }) => message)).toEqual(messages);
  });

  test('a malformed heartbeat closes the connection', async () => {
    const { one, two } = await connectedPair();
    one.transport.sendControl(2, { type: 'heartbeat', heartbeat: { ...FULL_HEARTBEAT, nodeId: 'no id' as NodeId } });
    await waitFor('the connection has closed', () => one.unreachable.includes(2));
    // Only the receiving end of a link logs the reason.
    expect(one.refusals).toEqual(over === 'streams' ? ['n2: unreadable message: not a node id'] : []);
    expect(two.control).toEqual([]);
  });

  test('a peer with an unexpected identity is not connected', async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    const address = await two.listen();
    one.transport.setPeers([{ ...address, raftId: 3 }]);
    await waitFor('the attempt has failed', () => one.unreachable.includes(3));
    one.transport.send([{ ...heartbeat(1), to: 3 }]);
    expect([one.connections, one.refusals, two.received]).toEqual([0, [], []]);
  });

  test("a peer's refusal is reported once, however often it is retried", async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    two.refuses = new DcacheError('WRONG_CLUSTER', 'n1 belongs elsewhere');
    one.transport.setPeers([await two.listen()]);
    await waitFor('three attempts were made', () => one.unreachable.length >= 3);
    expect(one.refusals).toEqual(['n2: n1 belongs elsewhere']);
    expect(one.transport.connected().size).toBe(0);

    two.refuses = undefined;
    await connected(one);
  });

  test('a peer that is no longer accepted is notified on its next message', async () => {
    const { one, two } = await connectedPair();
    one.transport.send([heartbeat(1)]);
    await waitFor('the first message has arrived', () => two.received.length === 1);
    two.refuses = new DcacheError('NOT_A_MEMBER', 'n1 was removed');
    one.transport.send([heartbeat(2)]);
    await waitFor('the refusal has arrived', () => one.refusals.length === 1);
    expect(one.refusals).toEqual(['n2: n1 was removed']);
    expect(two.received).toEqual([heartbeat(1)]);
  });

  test('a broken connection is reported, and restored when the peer is back', async () => {
    const { one, two, address } = await connectedPair();
    await two.stopListening();
    await waitFor('the disconnection is detected', () => one.unreachable.includes(2));
    expect(one.transport.connected().size).toBe(0);

    await two.listen(address.controlAddress);
    await connected(one);
    one.transport.send([heartbeat(5)]);
    await waitFor('a message arrives', () => two.received.length === 1);
    expect(one.refusals).toEqual([]);
  });

  /** Returns two peers and their addresses. The first has failed to connect, and its backoff outlasts the test. */
  async function connectedPeers(): Promise<{ one: Peer; two: Peer; local: string; remote: string }> {
    const [one, two] = [new Peer(1, { initialDelayMs: 3_600_000, maxDelayMs: 3_600_000 }), new Peer(2)];
    const [{ controlAddress: local }, address] = [await one.listen(), await two.listen()];
    await two.stopListening();
    one.transport.setPeers([address]);
    await waitFor('the attempt has failed', () => one.unreachable.length === 1);
    return { one, two, local, remote: address.controlAddress };
  }

  test('a peer that sends a handshake is dialled immediately, whatever the backoff', async () => {
    const { one, two, local, remote } = await connectedPeers();
    await two.listen(remote);
    await two.transport.hello(local, 5_000);
    await connected(one);
  });

  test('the handshakes of one incarnation reset the backoff only once', async () => {
    const { one, two, local } = await connectedPeers();
    for (let i = 0; i < 5; i++) await two.transport.hello(local, 5_000);
    await waitFor('another attempt has failed', () => one.unreachable.length >= 2);
    for (let i = 0; i < 5; i++) await two.transport.hello(local, 5_000);
    expect(one.unreachable).toEqual([2, 2]);
  });

  test('a refused handshake does not reset the backoff', async () => {
    const { one, two, local, remote } = await connectedPeers();
    one.refuses = new DcacheError('NOT_A_MEMBER', 'n2 was removed');
    await two.listen(remote);
    await expect(two.transport.hello(local, 5_000)).rejects.toMatchObject({ code: 'NOT_A_MEMBER' });
    expect([one.connections, one.unreachable.length]).toEqual([0, 1]);
  });

  test('a peer that is removed from the list is no longer contacted', async () => {
    const { one, two } = await connectedPair();
    one.transport.setPeers([]);
    one.transport.send([heartbeat(1)]);
    expect(one.transport.connected().size).toBe(0);
    expect(two.received).toEqual([]);
    expect(one.unreachable).toEqual([]);
  });

  test('a peer that has moved is reconnected at its new address', async () => {
    const { one, address } = await connectedPair();
    const moved = new Peer(2);
    const now = await moved.listen();
    expect(now.controlAddress).not.toBe(address.controlAddress);
    one.transport.setPeers([now]);
    await connected(one);
    one.transport.send([heartbeat(1)]);
    await waitFor('the message arrives at the new address', () => moved.received.length === 1);
  });

  test("a handshake returns the peer's identity", async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    const { controlAddress } = await two.listen();
    expect(await one.transport.hello(controlAddress, 5_000)).toMatchObject({ nodeId: 'n2', raftId: 2 });
  });

  test('a refused handshake returns the reason', async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    two.refuses = new DcacheError('CONFIG_INVALID', 'different lists');
    const { controlAddress } = await two.listen();
    const greeting = one.transport.hello(controlAddress, 5_000);
    await expect(greeting).rejects.toMatchObject({ code: 'CONFIG_INVALID', message: 'different lists' });
  });

  test('a closed port is not a refusal', async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    const { controlAddress } = await two.listen();
    await two.stopListening();
    await expect(one.transport.hello(controlAddress, 2_000)).rejects.toMatchObject({ code: 'UNREACHABLE' });
  });

  test("a join request returns the leader's address", async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    two.joinAnswer = { type: 'ask-leader', controlAddress: '10.0.0.1:7201' };
    const { controlAddress } = await two.listen();
    expect(await one.transport.join(controlAddress, false, 5_000)).toEqual(two.joinAnswer);
    expect(await one.transport.join(controlAddress, true, 5_000)).toEqual(two.joinAnswer);
    expect(two.joinsToReplace).toEqual([false, true]);
  });

  test('a port in use is reported, with its flag', async () => {
    const [one, two] = [new Peer(1), new Peer(2)];
    const { controlAddress } = await two.listen();
    await expect(one.listen(controlAddress)).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: `another process listens on ${controlAddress}; stop it, or choose another address with --control-listen`,
    });
  });
});

test.each([true, false])('links are used where they can connect (%s), otherwise streams', async (passesLinks) => {
  const [one, two] = [new Peer(1, { initialDelayMs: 1, maxDelayMs: 4 }), new Peer(2)];
  const address = await two.listen();
  let linkBytes = 0;
  const proxy = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.once('data', (first) => {
      if (first[0] === MAGIC && !passesLinks) return void socket.destroy();
      if (first[0] === MAGIC) socket.on('data', ({ length }) => (linkBytes += length));
      const upstream = connect(Number(address.controlAddress.split(':')[1]), '127.0.0.1');
      upstream.on('error', () => socket.destroy()).write(first);
      socket.pipe(upstream).pipe(socket);
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  one.transport.setPeers([{ ...address, controlAddress: `127.0.0.1:${(proxy.address() as AddressInfo).port}` }]);
  await connected(one);
  // This exceeds one frame.
  const sent = [1, 2, 3].map((byte) => append(new Uint8Array(40_000).fill(byte)));
  one.transport.send(sent);
  await waitFor('all have arrived', () => two.received.length === 3);
  expect(two.received).toEqual(sent);
  expect(linkBytes > 120_000).toBe(passesLinks);
});
