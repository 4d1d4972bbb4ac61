/** Connects the parts that both modes have to the node's list of retained memory. */
import { getHeapStatistics } from 'node:v8';
import type { RpcServer } from '../../actors/rpc-server.js';
import { DEFAULT_BUFFER_LIMITS, type BufferPool } from '../../base/buffer-pool.js';
import { LIMITS } from '../../base/limits.js';
import type { ChargedItem } from '../../base/retained-memory.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import type { PubSub } from '../../net/protocols/pubsub/pubsub.js';
import { MAX_CONNECTION_BYTES } from '../../redis/client/connection-memory.js';
import { librarySourcesOf } from '../../redis/program/library.js';
import type { NodeScripts } from '../../redis/server/node-scripts.js';
import type { NodeRegistry } from '../../service/node-registry.js';
import type { NodeConfig } from '../config/config.js';
import type { NodeSettings } from '../config/node-settings.js';

/** Each kind of connection state may take these shares of the memory limit and of the heap limit. */
const MEMORY_SHARE = 1 / 4;
const HEAP_SHARE = 1 / 8;
/** The two threads and the two Redis ports each have a copy of a library's source. */
const LIBRARY_COPIES = 4;

interface RetainingParts {
  readonly config: NodeConfig;
  readonly settings: NodeSettings;
  readonly rpcServer: RpcServer;
  readonly scripts: NodeScripts;
  readonly memory: { readonly buffers: BufferPool };
  readonly pubSub: PubSub;
}

export function observeRetained(parts: RetainingParts, watch: KeyWatch, registry: NodeRegistry): void {
  const { config, settings, rpcServer, scripts, memory, pubSub } = parts;
  const { retained } = rpcServer.memory;
  const heapBytes = HEAP_SHARE * getHeapStatistics().heap_size_limit;
  retained.limitOf = (item) => {
    if (item === 'connections')
      return Math.min(config.connections.clients, 2 * LIMITS.maxRedisConnections) * MAX_CONNECTION_BYTES;
    const bytes = Math.min(heapBytes, MEMORY_SHARE * (settings.ownLimitBytes || Infinity));
    // A small cache may well have a thousand workers that each wait on twenty queues.
    return Math.max((item === 'blocked_commands' ? 2 : 1) * LIMITS.minClientStateBytes, Math.floor(bytes));
  };
  // These two mirror the accounts of all nodes, whose limits bound them.
  const ofAllNodes = (item: ChargedItem): number =>
    Math.max(1, rpcServer.topology.current.nodes.length) * retained.limitOf(item);
  retained.observe('subscriber_counts', () => ({
    bytes: pubSub.countsBytes,
    limitBytes: Math.floor(ofAllNodes('subscriptions') / 4),
  }));
  retained.observe('wait_queues', () => ({ bytes: pubSub.waitQueueBytes, limitBytes: ofAllNodes('blocked_commands') }));
  retained.observe('script_texts', () => scripts.texts.usage);
  retained.observe('compiled_scripts', () => scripts.engine.compiledUsage);
  retained.observe('function_libraries', () => ({
    bytes: librarySourcesOf(registry.entries).reduce((sum, { length }) => sum + LIBRARY_COPIES * length, 0),
    limitBytes: LIBRARY_COPIES * LIMITS.maxRegistryBytes,
  }));
  retained.observe('tracked_keys', () => ({ bytes: pubSub.tracked.bytes, limitBytes: LIMITS.maxTrackedBytes }));
  retained.observe('tracked_primary_keys', () => ({ bytes: watch.trackedBytes, limitBytes: LIMITS.maxTrackedBytes }));
  retained.observe('buffer_pool', () => ({
    bytes: memory.buffers.idleBytes,
    limitBytes: DEFAULT_BUFFER_LIMITS.maxIdleBytes,
  }));
  retained.observe('slow_log', () => rpcServer.activity.slowRequests.usage);
}
