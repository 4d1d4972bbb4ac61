/** Manages a node's Redis-protocol ports: the standalone port, the Redis Cluster port and the Sentinel port. */
import { asDcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import type { NodeEndpoints } from '../../core/cluster/discovery/directory.js';
import type { PortGuard } from '../../net/security/port-guard.js';
import type { RedisNode } from '../../redis/client/redis-client.js';
import type { Sentinel } from '../../redis/sentinel/sentinel.js';
import { sentinelCommands } from '../../redis/sentinel/sentinel-commands.js';
import { RedisServer, type RedisServerOptions } from '../../redis/server/redis-server.js';
import type { Connected } from '../../service/reports/activity/connected-clients.js';
import type { NodeReport } from '../../service/reports/cluster-report.js';
import type { RedisPortConfig } from '../config/redis-port-config.js';
import { requiresAuth, withAuthRule } from '../exposure.js';
import { describeNode, type PortRole, type RedisNodeDeps } from './redis-node.js';
import { SlotOwnersOfNode } from './redis-slot-owners.js';
import { SlotHistoryFile } from './slot-history-file.js';

export interface RedisPortsDeps extends RedisNodeDeps {
  readonly sentinel: Sentinel;
  readonly logger: Logger;
  /** Returns the connection limit and the TLS settings for one port. */
  readonly newGuard: () => PortGuard;
}

type PortKind = RedisNode['serverMode'];

interface OpenPort {
  readonly server: RedisServer;
  readonly config: RedisPortConfig;
}

export class RedisPorts {
  private readonly deps: RedisPortsDeps;
  private readonly ports = new Map<PortKind, OpenPort>();
  private readonly historyFile: SlotHistoryFile;

  constructor(deps: RedisPortsDeps) {
    this.deps = deps;
    this.historyFile = new SlotHistoryFile(deps.config.dataFolder, deps.logger);
  }

  get connected(): readonly Connected[] {
    return [...this.ports.values()].flatMap(({ server }) => server.connected);
  }

  /** The addresses, by kind, of the data ports that admit only users while there are none. */
  get locked(): Readonly<Record<string, string>> {
    const { config, service } = this.deps;
    if (!service.access.isKnown || !service.access.isOpen) return {};
    const ports = [...this.ports].filter(
      ([kind, port]) => kind !== 'sentinel' && requiresAuth(config, port.config.listen),
    );
    return Object.fromEntries(ports.map(([kind, port]) => [kind, port.config.address]));
  }

  get sentinelPort(): NodeReport['sentinel'] {
    const address = this.addressOf('sentinel');
    return address === '' ? undefined : { address, masterName: this.deps.config.sentinelName };
  }

  /** Returns the address under which clients reach a port, or an empty string if the port is not open. */
  addressOf(kind: PortKind): string {
    return this.ports.get(kind)?.config.address ?? '';
  }

  /** Returns the address that other nodes give to their clients. It is empty for a port that only this machine reaches. */
  sharedAddressOf(kind: PortKind): string {
    return this.ports.get(kind)?.config.isShared === true ? this.addressOf(kind) : '';
  }

  endpoints(scope: 'local' | 'shared'): NodeEndpoints {
    const address = (kind: PortKind): string => (scope === 'local' ? this.addressOf(kind) : this.sharedAddressOf(kind));
    return { runId: this.deps.runId, redisAddress: address('standalone'), sentinelAddress: address('sentinel') };
  }

  /** Opens the ports. Rejects with PORT_IN_USE or CONFIG_INVALID. */
  async open(): Promise<void> {
    const { config, plane, sentinel, service } = this.deps;
    const { redis, redisCluster, redisSentinel } = config;
    await this.deps.backups.start();
    const isIsolated = (): boolean => service.isolation !== undefined && plane.store.shortage === undefined;
    const { history } = this.historyFile;
    const owners = new SlotOwnersOfNode(config.nodeId, redisCluster?.address ?? '', plane.store, isIsolated, history);
    if (redisCluster !== undefined) {
      await this.historyFile.load();
      owners.refresh();
      service.topology.listen(() => void owners.refresh());
    }
    await this.openPort(redis, { serverMode: 'standalone' }, { flag: '--redis-listen' });
    await this.openPort(
      redisCluster,
      { serverMode: 'cluster', owners: () => owners.current },
      { flag: '--redis-cluster-listen' },
    );
    await this.openPort(
      redisSentinel,
      { serverMode: 'sentinel', broker: sentinel },
      { flag: '--sentinel-listen', commands: sentinelCommands(sentinel) },
    );
  }

  /** Gracefully closes the connections that are at least `minAgeMs` old, at one port or at all. Returns their number. */
  disconnectClients(minAgeMs: number, kind?: PortKind): number {
    const ports = [...this.ports].filter(([one]) => kind === undefined || one === kind);
    return ports.reduce((sum, [, { server }]) => sum + server.disconnectClients(minAgeMs), 0);
  }

  async untilWritesEnd(): Promise<void> {
    await Promise.all([...this.ports.values()].map(({ server }) => server.untilWritesEnd()));
  }

  async close(graceMs: number): Promise<void> {
    this.deps.backups.stop();
    await Promise.all([...this.ports.values()].map(({ server }) => server.close(graceMs)));
    await this.historyFile.saved;
  }

  private async openPort(
    config: RedisPortConfig | undefined,
    role: PortRole,
    options: RedisServerOptions,
  ): Promise<void> {
    if (config === undefined) return;
    const { logger, newGuard } = this.deps;
    const node = describeNode(this.deps, role);
    const guard = withAuthRule(this.deps.config, config.listen, newGuard());
    const server = new RedisServer(node, logger.child(LOGGERS[role.serverMode]), guard, options);
    try {
      await server.listen(config.listen);
      this.ports.set(role.serverMode, { server, config });
    } catch (error) {
      // A start command that does not name the port keeps working where the default is taken.
      const { code, message } = asDcacheError(error);
      if (config.isRequested || code !== 'PORT_IN_USE') throw error;
      logger.warn({ address: config.listen }, `Redis clients are not served there: ${message}`);
    }
  }
}

const LOGGERS: Readonly<Record<PortKind, string>> = {
  standalone: 'redis-port',
  cluster: 'redis-cluster-port',
  sentinel: 'sentinel-port',
};
