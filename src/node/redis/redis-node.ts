/** Describes a node as its Redis clients see it, including where they reach it. */
import type { RpcServer } from '../../actors/rpc-server.js';
import { LIMITS } from '../../base/limits.js';
import type { PubSub } from '../../net/protocols/pubsub/pubsub.js';
import { ownResidentBytes } from '../../platform/system/resident-memory.js';
import { ClientPause } from '../../redis/client/client-pause.js';
import type { RedisNode } from '../../redis/client/redis-client.js';
import type { SlotOwners } from '../../redis/client/slot-owners.js';
import { Tunings } from '../../redis/client/tunings.js';
import { Renewals } from '../../service/renewals.js';
import { FunctionLibraries } from '../../redis/scripts/function-libraries.js';
import type { NodeScripts } from '../../redis/server/node-scripts.js';
import type { NodeRegistry } from '../../service/node-registry.js';
import type { NodeBackups } from '../backup/node-backups.js';
import type { NodeConfig } from '../config/config.js';
import type { NodeSettings } from '../config/node-settings.js';
import { stagesEverything } from '../config/stage-everything.js';
import { DerivedMemoryRules } from '../memory/memory-limit.js';
import type { NodePlane } from '../node-plane.js';
import { VERSION } from '../version.js';

export interface RedisNodeDeps {
  readonly config: NodeConfig;
  readonly settings: NodeSettings;
  readonly plane: NodePlane;
  readonly service: RpcServer;
  readonly scripts: NodeScripts;
  readonly registry: NodeRegistry;
  readonly backups: NodeBackups;
  readonly pubSub: PubSub;
  readonly runId: string;
}

/** The properties that distinguish the ports. */
export interface PortRole {
  readonly serverMode: RedisNode['serverMode'];
  /** Returns the slot owners. Set only for the Redis Cluster port. */
  readonly owners?: () => SlotOwners;
  /** The Pub/Sub broker. Defaults to the cluster's. */
  readonly broker?: RedisNode['broker'];
}

export function describeNode(deps: RedisNodeDeps, role: PortRole): RedisNode {
  const { config, plane: nodePlane, service, scripts, pubSub, runId } = deps;
  const { serverMode, owners, broker = pubSub } = role;
  const plane = nodePlane.store;
  return {
    serverMode,
    broker,
    get isLoading() {
      return serverMode !== 'sentinel' && nodePlane.loader.isReading;
    },
    get logsWrites() {
      return nodePlane.logsWrites;
    },
    get syncsWrites() {
      return nodePlane.persistence === undefined || nodePlane.persistence.report.persist === 'always';
    },
    get owners() {
      return owners?.();
    },
    service,
    scripts,
    pubSub,
    functions: new FunctionLibraries(deps.registry, serverMode === 'cluster'),
    pause: new ClientPause(deps.registry),
    backups: deps.backups,
    tunings: new Tunings(),
    renewals: new Renewals(),
    alwaysStages: stagesEverything(),
    disconnectsOnFailure: config.redisHangsUp && serverMode !== 'sentinel',
    runId,
    version: VERSION,
    nodeId: config.nodeId,
    mode: config.mode,
    get copies() {
      const { map } = plane;
      if (map !== undefined) return Math.min(map.m, map.reshape?.from.m ?? map.m);
      // In raft mode an acknowledged write is on a majority.
      return Math.floor(((plane.currentView?.members.length ?? 1) - 1) / 2);
    },
    settings: deps.settings,
    get isMaxMemoryDerived() {
      const rules = config.memoryRules;
      return (
        rules instanceof DerivedMemoryRules &&
        rules.pool.source === 'cgroup' &&
        deps.settings.overrides.maxmemory === undefined
      );
    },
    maxClients: Math.min(config.connections.clients, LIMITS.maxRedisConnections),
    get usedMemoryBytes() {
      // Monitoring tools compare it with `maxmemory`.
      const { bytes, deferredBytes = 0 } = plane.storeStats;
      return bytes - deferredBytes;
    },
    get storeStats() {
      return plane.storeStats;
    },
    get residentMemoryBytes() {
      return ownResidentBytes();
    },
    get clusterId() {
      return plane.currentView?.clusterId ?? '';
    },
  };
}
