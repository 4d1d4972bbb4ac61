/**
 * The plain Redis port of one simulated process, with Pub/Sub and its links to the other nodes. These are the real
 * objects, wired as in src/node/node-parts.ts, on simulated sockets.
 */
import type { Socket } from 'node:net';
import type { RpcServer } from '../../../src/actors/rpc-server.js';
import { ClientLinks } from '../../../src/net/protocols/forwarding/client-links.js';
import { PubSub } from '../../../src/net/protocols/pubsub/pubsub.js';
import type { PortGuard } from '../../../src/net/security/port-guard.js';
import type { NodeSettings } from '../../../src/node/config/node-settings.js';
import type { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { RedisServer } from '../../../src/redis/server/redis-server.js';
import { type Identity, UNRESTRICTED_IDENTITY } from '../../../src/service/access.js';
import { describeNode } from '../../support/fake-redis-port.js';
import { atLeader } from '../administrator.js';
import type { SimProcess } from '../sim-process.js';
import type { World } from '../world.js';
import { connect, type SocketListener } from './sim-socket.js';

export interface RedisPortParts {
  readonly service: RpcServer;
  readonly scripts: NodeScripts;
  readonly settings: NodeSettings;
  readonly clientAddress: string;
}

export class SimRedisPort {
  readonly pubSub: PubSub;
  /** Accepts Redis clients. */
  readonly clients: SocketListener;
  /** Accepts the Pub/Sub links of other nodes. */
  readonly links: SocketListener;

  constructor(world: World, proc: SimProcess) {
    const { service, scripts, settings, clientAddress } = proc.parts;
    const own = { host: proc.host, thread: proc.dataThread };
    const logger = world.logger.child(`${proc.host} redis`);
    const pubSub = (this.pubSub = new PubSub({
      topology: service.topology,
      ownAddress: clientAddress,
      watch: proc.watch,
      logger,
      onInternalError: service.errors.onRequestError,
      setKeyEvents: (letters) => atLeader(world, (control) => control.setKeyEvents(letters)),
      dialer: {
        connect: ({ host, port, onread }) => {
          const peer = world.machines.nodeAt(`${host}:${port}`)?.proc;
          return connect(world.sockets, own, peer?.redisPort.links, onread);
        },
        secure: (socket) => Promise.resolve(socket),
      },
    }));
    scripts.engine.subscribers = pubSub;
    own.thread.onExit(() => pubSub.close());
    const links = new ClientLinks(service, logger, pubSub);
    // A cluster with users needs authentication between its nodes.
    const peer: Identity = {
      ...UNRESTRICTED_IDENTITY,
      ...(world.parameters.workload.enforcesUsers && { node: 'proven' }),
    };
    this.links = { ...own, accept: (socket) => links.take(socket, peer) };

    let accept = (socket: Socket): void => void socket.destroy();
    const guard: PortGuard = {
      watch: (onConnection) => (accept = (socket) => onConnection(socket, UNRESTRICTED_IDENTITY)),
    };
    const { mode, workload } = world.parameters;
    const node = { ...describeNode(service, scripts, undefined, pubSub), nodeId: proc.host, mode, settings };
    void new RedisServer({ ...node, alwaysStages: workload.stagingHost === proc.host }, logger, guard);
    this.clients = { ...own, accept: (socket) => accept(socket) };
  }
}
