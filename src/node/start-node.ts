/** Starts a node from its options, as the node that they name or else as the first free node of the default layout. */
import { formatBytes } from '../base/amounts.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Logger } from '../base/log.js';
import { nodeNumberOf } from '../core/cluster/default-layout.js';
import { installBootClock } from '../platform/system/boot-clock.js';
import { openLogger } from '../platform/system/logger.js';
import { readMachineLimits } from '../platform/system/machine-limits.js';
import { nodesOf, resolveConfig, type NodeConfig, RAFT_LIMIT_REASON } from './config/config.js';
import type { NodeOptions } from './config/node-options.js';
import { derivedLimitBytes, DerivedMemoryRules, mayExceed, PEAK_OVERHEAD_BYTES } from './memory/memory-limit.js';
import { invocationOf, type Invocation } from './monitoring/start-line.js';
import { Node } from './node.js';
import type { NodeListener } from './node-listener.js';

export interface StartedNode {
  readonly node: Node;
  /** Resolves when all log lines have been written. */
  readonly closeLog: () => Promise<void>;
}

/**
 * Starts a node. Rejects with a DcacheError if no node of the default layout is free or the node cannot start.
 * @param program How a shell invokes the program, for the operator who must restart the node.
 */
export async function startNode(options: NodeOptions, listener: NodeListener, program: string): Promise<StartedNode> {
  // Bun would abort the whole process later in the start.
  if (process.versions['bun'] !== undefined)
    throw new DcacheError(
      'CONFIG_INVALID',
      'a node needs Node.js; under Bun, start it as a process and use the client',
    );
  installBootClock();
  const fixed = options.id === undefined ? undefined : (nodeNumberOf(options.id) ?? 1);
  const machine = readMachineLimits();
  const startAt = (number: number): Promise<StartedNode> => {
    const config = resolveConfig(options, number, machine);
    return startWith(config, listener, invocationOf(options, config, program));
  };
  if (fixed !== undefined || options.listen !== undefined) return startAt(fixed ?? 1);

  const candidates = options.peers === undefined ? nodesOf(options) : 1;
  for (let number = 1; number <= candidates; number++) {
    try {
      return await startAt(number);
    } catch (error) {
      // Binding decides the race for a node id, and the loser tries the next one.
      if (!(error instanceof DcacheError && (error.code === 'PORT_IN_USE' || error.code === 'NODE_ID_IN_USE')))
        throw error;
      if (number === candidates) throw allPortsTakenError(candidates, error);
    }
  }
  throw new DcacheError('CONFIG_INVALID', '--nodes must be at least 1');
}

async function startWith(config: NodeConfig, listener: NodeListener, invocation: Invocation): Promise<StartedNode> {
  const { logger, close } = await openLogger({
    level: config.logLevel,
    format: config.logFormat,
    fields: { node: config.nodeId },
  });
  logLimits(config, logger);
  try {
    return { node: await Node.start(config, logger, listener, invocation), closeLog: close };
  } catch (error) {
    await close();
    throw error;
  }
}

export function logLimits({ mode, memoryRules, cgroup, connections }: NodeConfig, logger: Logger): void {
  if (connections.clients < LIMITS.maxRedisConnections) {
    const message = `at most ${connections.clients} client connections fit the limit of open files; raise that (ulimit -n) for more`;
    logger.info({ maxClients: connections.clients }, message);
  }
  const { maxBytes } = memoryRules;
  const fields = { maxBytes, cgroupBytes: cgroup?.limitBytes, nodesInCgroup: cgroup?.nodes };
  if (memoryRules instanceof DerivedMemoryRules) {
    const { pool } = memoryRules;
    logger.info(fields, memoryRules.description);
    const derivedBytes = derivedLimitBytes(pool);
    if (mode === 'raft' && pool.source === 'cgroup' && derivedBytes > maxBytes) {
      const usable = `${formatBytes(maxBytes)} of the ${formatBytes(derivedBytes)} that its cgroup allows`;
      logger.warn(fields, `this node can use only ${usable}: ${RAFT_LIMIT_REASON}`);
    }
  }
  if (cgroup !== undefined && mayExceed(cgroup, maxBytes)) {
    const remedy = `raise that limit, or lower --max-memory, to leave ${formatBytes(PEAK_OVERHEAD_BYTES)} per node`;
    const cgroupLimit = `the cgroup limit of ${formatBytes(cgroup.limitBytes)}`;
    logger.warn(fields, `a full node may exceed ${cgroupLimit} and be killed: ${remedy}`);
  }
}

function allPortsTakenError(candidates: number, cause: DcacheError): DcacheError {
  return new DcacheError(
    'PORT_IN_USE',
    `all ${candidates} node ids of the default layout are in use (${cause.message}). The cluster is complete; ` +
      'for a larger one start every node with --nodes N, and for a custom layout give --id, --listen, ' +
      '--control-listen and --peers',
    { cause },
  );
}
