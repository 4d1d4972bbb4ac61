/** The Redis port of a node, in front of a fake cache. */
import { Readable } from 'node:stream';
import type { RpcServer } from '../../src/actors/rpc-server.js';
import { NULL_LOGGER } from '../../src/base/log.js';
import { KeyWatch } from '../../src/core/store/watch/key-watch.js';
import { ClientPause } from '../../src/redis/client/client-pause.js';
import type { RedisNode } from '../../src/redis/client/redis-client.js';
import type { SlotOwners } from '../../src/redis/client/slot-owners.js';
import { Tunings } from '../../src/redis/client/tunings.js';
import { Renewals } from '../../src/service/renewals.js';
import { FunctionLibraries } from '../../src/redis/scripts/function-libraries.js';
import type { Sentinel } from '../../src/redis/sentinel/sentinel.js';
import { sentinelCommands } from '../../src/redis/sentinel/sentinel-commands.js';
import { NodeScripts } from '../../src/redis/server/node-scripts.js';
import { RedisServer } from '../../src/redis/server/redis-server.js';
import type { Access } from '../../src/service/access.js';
import type { Execute } from './callers.js';
import { FakeCache } from './fake-cache.js';
import { newPubSub } from './fake-pubsub.js';
import { fakeRegistries } from './fake-registries.js';
import { fakeSettings } from './fake-settings.js';
import { RedisSocket } from './redis-socket.js';
import { eccTopology } from './topology.js';

export function describeNode(
  service: RpcServer,
  scripts: NodeScripts,
  owners: SlotOwners | undefined,
  pubSub = newPubSub(service.topology, '', scripts.engine.watch),
): RedisNode {
  const identity = { runId: 'f'.repeat(40), version: '1.2.3', nodeId: 'n1', clusterId: 'c1', mode: 'raft' };
  const [registry] = fakeRegistries();
  return {
    serverMode: owners === undefined ? 'standalone' : 'cluster',
    owners,
    disconnectsOnFailure: false,
    alwaysStages: false,
    service,
    ...identity,
    scripts,
    functions: new FunctionLibraries(registry, owners !== undefined),
    pause: new ClientPause(registry),
    backups: {
      folder: '/data',
      status: { savedAtMs: 0, saves: 0, hasFailed: false },
      refusal: () => Promise.resolve(undefined),
      save: () => Promise.resolve('this node has no disk'),
      withRdb: (use) => use(() => Readable.from([Buffer.from('REDIS'), Buffer.from('0010')])),
    },
    tunings: new Tunings(),
    renewals: new Renewals(),
    pubSub,
    broker: pubSub,
    settings: fakeSettings(),
    isMaxMemoryDerived: false,
    maxClients: 50_000,
    isLoading: false,
    logsWrites: false,
    syncsWrites: false,
    storeStats: { keys: 0, bytesFor: {} },
    usedMemoryBytes: 0,
    residentMemoryBytes: 0,
    copies: 1,
  };
}

export class FakeRedisPort {
  readonly server: RedisServer;
  /** Connects a store whose changes are reported to clients. */
  readonly watch = new KeyWatch();
  readonly scripts: NodeScripts = new NodeScripts(NULL_LOGGER, this.watch);
  /** Its settings may be changed. */
  readonly node: Omit<RedisNode, 'disconnectsOnFailure' | 'isLoading'> & {
    disconnectsOnFailure: boolean;
    isLoading: boolean;
  };
  readonly cache: FakeCache;
  private readonly clients: RedisSocket[] = [];
  private port = 0;

  private constructor(execute: Execute, access?: Access, owners?: SlotOwners, sentinel?: Sentinel) {
    this.cache = new FakeCache(execute, undefined, access);
    const node = describeNode(this.cache.service, this.scripts, owners);
    this.node = sentinel === undefined ? node : { ...node, serverMode: 'sentinel', broker: sentinel };
    this.server = new RedisServer(
      this.node,
      NULL_LOGGER,
      undefined,
      sentinel && { commands: sentinelCommands(sentinel) },
    );
  }

  /**
   * @param access The permissions. By default every client may do everything.
   * @param owners The slot owners, for a Redis Cluster port.
   */
  static async open(execute: Execute, access?: Access, owners?: SlotOwners): Promise<FakeRedisPort> {
    const port = new FakeRedisPort(execute, access, owners);
    port.port = await port.server.listen('127.0.0.1:0');
    return port;
  }

  /** Opens a Redis Cluster port in ecc mode that owns all slots. */
  static async openClusterPort(execute: Execute, access?: Access): Promise<FakeRedisPort> {
    const self = { id: 'f'.repeat(40), host: '127.0.0.1', port: 0 };
    const port = await FakeRedisPort.open(execute, access, { self, byPartition: [self], epoch: 1 });
    port.cache.setTopology(eccTopology([], 1, [''], 1));
    return port;
  }

  static async openSentinel(sentinel: Sentinel): Promise<FakeRedisPort> {
    const execute = (): Promise<never> => Promise.reject(new Error('a Sentinel port reads no keys'));
    const port = new FakeRedisPort(execute, undefined, undefined, sentinel);
    port.port = await port.server.listen('127.0.0.1:0');
    return port;
  }

  async connect(): Promise<RedisSocket> {
    const client = await RedisSocket.open(`127.0.0.1:${this.port}`);
    this.clients.push(client);
    return client;
  }

  async close(): Promise<void> {
    for (const client of this.clients) client.close();
    await this.server.close(0);
  }
}
