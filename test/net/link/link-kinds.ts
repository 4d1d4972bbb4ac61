/** Opens each kind of link between its two real ends, with a proxy between them, for every-link.test.ts. */
import { createServer, connect, type AddressInfo, type Socket } from 'node:net';
import type { PeerHandler } from '../../../src/actors/control/ports.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { eventLoopScheduler } from '../../../src/base/scheduling/scheduler.js';
import { ClientServer } from '../../../src/net/grpc/client-server.js';
import { acceptControlLink, ControlSendQueue } from '../../../src/net/grpc/peer/control-link.js';
import { nodeDialHandshake } from '../../../src/net/link/handshake.js';
import { dialClientLink } from '../../../src/net/protocols/forwarding/client-link.js';
import { RpcClient } from '../../../src/net/protocols/forwarding/rpc-client.js';
import { NearLink } from '../../../src/net/protocols/near/near-link.js';
import { PeerLink } from '../../../src/net/protocols/pubsub/peer-link.js';
import { PLAIN } from '../../../src/net/security/dialer.js';
import { nodeIdentity } from '../../core/cluster/some-members.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';
import { newPubSub } from '../../support/fake-pubsub.js';
import { raftTopology } from '../../support/topology.js';
import { append, CLUSTER, FAST, LinkPeer, linkSelf, nodeId } from '../protocols/data/link-peer.js';
import { TargetNode } from '../protocols/forwarding/target-node.js';
import { rethrow } from '../../support/containment.js';

/** Sends `bytes` in the main direction of a link, and calls `onRefused` if the link declines them. */
export type Send = (bytes: Uint8Array, onRefused: () => void) => void;

export interface Listening {
  readonly address: string;
  /** Dials one link, which reaches this listener through `address`. */
  dial(address: string): Send;
}

export const cleanups: (() => unknown)[] = [];
const ignore = (): void => undefined;
const N2 = nodeId('n2');

async function listen(onSocket: (socket: Socket) => void): Promise<string> {
  const server = createServer(onSocket);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The proxy's sockets to the two ends of one link. */
export type Wire = Readonly<Record<'dialing' | 'accepting', Socket>>;

/** Starts a proxy for `address` that reports each connection before forwarding anything. Resolves with its address. */
export function proxy(address: string, onWire: (wire: Wire) => void): Promise<string> {
  return listen((dialing) => {
    const accepting = connect(Number(address.split(':')[1]), '127.0.0.1');
    dialing.pipe(accepting).pipe(dialing);
    for (const socket of [dialing, accepting]) {
      socket.on('error', ignore);
      cleanups.push(() => socket.destroy());
    }
    onWire({ dialing, accepting });
  });
}

async function clientPort(dial: Listening['dial']): Promise<Listening> {
  const { service } = new FakeCache(() => new Promise(ignore), { ...raftTopology(), clusterId: CLUSTER });
  const pubSub = newPubSub(service.topology);
  const server = new ClientServer(service, NO_ADMIN, NULL_LOGGER, undefined, undefined, pubSub);
  cleanups.push(() => server.close(0));
  return { address: `127.0.0.1:${await server.listen('127.0.0.1:0')}`, dial };
}

const RPC_DEPS = { dialer: PLAIN, onInternalError: rethrow, askBySession: ignore, onOver: ignore };
const requestsOn =
  (client: RpcClient | undefined): Send =>
  (key, onFailure) =>
    client?.ask({ type: 'get', key }, 600_000, { onReply: ignore, onFailure });

export const LINK_KINDS: Readonly<Record<string, () => Promise<Listening>>> = {
  data: async () => {
    const sender = await LinkPeer.open(linkSelf('n2'));
    const receiver = await LinkPeer.open(linkSelf('n1'), { ...FAST, initialDelayMs: 600_000 });
    const dial = (dataAddress: string): Send => {
      receiver.links.setPeers([]);
      receiver.links.setPeers([{ nodeId: N2, dataAddress }]);
      return (bytes) => sender.links.send(nodeId('n1'), append(1, bytes));
    };
    return { address: sender.address.dataAddress, dial };
  },
  forwarding: async () => ({
    address: (await TargetNode.open()).dataAddress,
    dial: (dataAddress) => {
      const introduction = nodeDialHandshake('forwarding', linkSelf('n1'), { nodeId: N2, dataAddress });
      return requestsOn(new RpcClient({ ...RPC_DEPS, introduction, timings: FAST, scheduler: eventLoopScheduler }));
    },
  }),
  client: () => clientPort((address) => requestsOn(dialClientLink(address, { ...RPC_DEPS, clusterId: CLUSTER }))),
  'Pub/Sub': () =>
    clientPort((address) => {
      const link = new PeerLink(address, { greeting: { clusterId: CLUSTER }, dialer: PLAIN, onOver: ignore });
      return (data) => void link.ask({ type: 'publish', isSharded: false, channel: Uint8Array.of(1), data });
    }),
  near: () =>
    clientPort((address) => {
      const link = new NearLink(address, CLUSTER, PLAIN, { onMessage: ignore, onClosed: ignore });
      return (key) => link.send({ type: 'read', key });
    }),
  control: async () => {
    const handler = { admitPeer: ignore, onPeerMessages: ignore, onControl: ignore } satisfies Partial<PeerHandler>;
    const deps = { handler: () => handler, onRefused: ignore, onOver: ignore };
    const dial = (address: string): Send => {
      const lane = new ControlSendQueue(address, nodeIdentity('n1', { raftId: 1 }), PLAIN);
      return (data) => lane.send({ type: 'propose', from: 1, to: 2, term: 1, proposals: [{ type: 'normal', data }] });
    };
    return { address: await listen((socket) => acceptControlLink(socket, deps)), dial };
  },
};
