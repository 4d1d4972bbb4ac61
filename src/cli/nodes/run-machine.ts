/** Runs `node start --workers N` in the foreground: one child process per worker, which share this process's output. */
import { assert } from '../../base/assert.js';
import { asDcacheError, DcacheError, EXIT_RESTART } from '../../base/errors.js';
import { eventLoopScheduler } from '../../base/scheduling/scheduler.js';
import { isFree } from '../../bench/cluster/free-ports.js';
import { nodeNumberOf } from '../../core/cluster/default-layout.js';
import { workerId } from '../../core/cluster/membership/machines.js';
import { basePortOf, nodesOf, resolveConfig } from '../../node/config/config.js';
import type { NodeOptions } from '../../node/config/node-options.js';
import { checkWorkerCount, recordWorkerCount } from '../../node/workers/worker-count.js';
import type { MachineConfig } from '../../node/workers/worker-options.js';
import { DirectoryLock } from '../../platform/disk/directory-lock.js';
import { readMachineLimits } from '../../platform/system/machine-limits.js';
import { handleStopSignals } from '../../platform/system/stop-signals.js';
import { sendHeartbeats } from './heartbeat-pipe.js';
import { MachineSupervisor } from './machine-supervisor.js';
import { SupervisedNode } from './supervised-node.js';
import { workerEnvironment } from './worker-channel.js';

type Print = (line: string) => void;

/** A worker is replaced after this long without a heartbeat, or after this many times `--hang-ms` if that is longer. */
const FROZEN_AFTER_MS = 15_000;
const FROZEN_AFTER_HANGS = 5;

/**
 * Resolves with the exit code once the machine has stopped. Rejects if the options are invalid, so that this is
 * reported once instead of by every worker.
 * @param flags The arguments from which `options` were parsed.
 */
export async function runMachine(options: NodeOptions, flags: readonly string[], print: Print): Promise<number> {
  sendHeartbeats();
  const { machine, timings } = resolveConfig(options, await layoutIndexOf(options), readMachineLimits());
  const frozenAfterMs = Math.max(FROZEN_AFTER_MS, FROZEN_AFTER_HANGS * timings.hangMs);
  assert(machine !== undefined, 'a machine has several workers');
  // Each worker locks its own directory. This lock also excludes a node with another number of workers.
  const lock = new DirectoryLock(machine.dataFolder);
  lock.acquire();
  try {
    checkWorkerCount(machine);
    for (;;) {
      const code = await runWorkers(machine, flags, frozenAfterMs, print);
      // An outer supervisor also replaces this process, which may give it new flags or a new release.
      if (code !== EXIT_RESTART || options.supervised === true) return code;
    }
  } finally {
    lock.release();
  }
}

async function runWorkers(
  machine: MachineConfig,
  flags: readonly string[],
  frozenAfterMs: number,
  print: Print,
): Promise<number> {
  const { id, workers } = machine;
  const nodeIds = Array.from({ length: workers }, (_, i) => workerId(id, i + 1));
  print(`${id} starts ${workers} workers: ${nodeIds.join(', ')}`);
  const stopHandling = handleStopSignals({ onStop: () => supervisor.stop(), onForce: () => supervisor.kill() });
  const supervisor = new MachineSupervisor({
    nodeIds,
    spawn: (nodeId, supervision) => {
      const environment = workerEnvironment(id, nodeIds.indexOf(nodeId) + 1, workers);
      return new SupervisedNode({ nodeId, flags, environment, logFile: '' }, { ...supervision, frozenAfterMs });
    },
    scheduler: eventLoopScheduler,
    print,
    onStarted: () => {
      try {
        recordWorkerCount(machine);
      } catch (error) {
        print(`${id} could not record its number of workers: ${asDcacheError(error).message}`);
      }
    },
  });
  return supervisor.finished().finally(stopHandling);
}

/** Returns the node of the default layout that supplies the defaults: the one named, or else the first free one. */
async function layoutIndexOf(options: NodeOptions): Promise<number> {
  if (options.id !== undefined) return nodeNumberOf(options.id) ?? 1;
  if (options.listen !== undefined || options.peers !== undefined) return 1;
  const nodes = nodesOf(options);
  for (let number = 1; number <= nodes; number++) if (await isFree(basePortOf(options) + number)) return number;
  throw new DcacheError(
    'PORT_IN_USE',
    `all ${nodes} node ids of the default layout are in use; a second cluster needs another --base-port`,
  );
}
