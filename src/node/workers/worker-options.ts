/**
 * Derives the id, ports and data directory of one worker from the options of its machine (docs/operations/workers.md).
 * Every worker is started with the machine's arguments, and derives its own.
 */
import { join } from 'node:path';
import { parseAddress } from '../../base/address.js';
import { DcacheError } from '../../base/errors.js';
import { isNodeId } from '../../base/ids.js';
import { LIMITS } from '../../base/limits.js';
import type { DefaultNode } from '../../core/cluster/default-layout.js';
import { workerId } from '../../core/cluster/membership/machines.js';
import type { NodeOptions } from '../config/node-options.js';
import { invalid, whole } from '../config/option-checks.js';
import { flagOf } from '../config/settings.js';

/** The machine to which a worker belongs. */
export interface MachineConfig {
  readonly id: string;
  readonly workers: number;
  /** The directory that contains the workers' data directories. */
  readonly dataFolder: string;
}

const LISTENS = [
  'listen',
  'controlListen',
  'dataListen',
  'httpListen',
  'redisListen',
  'redisClusterListen',
  'sentinelListen',
] as const;
const ADVERTISED = ['redisAdvertise', 'sentinelAdvertise', 'sentinelMasterAdvertise'] as const;
const MAX_PORT = 65_535;
/** The default layout has this many ports of each kind. */
const PORTS_PER_KIND = 100;
const DEFAULT_PORT_STEP = 10;

export interface WorkerPlan {
  readonly options: NodeOptions;
  /** How far the worker's ports are above those of the first worker. */
  readonly portOffset: number;
}

/** Returns the number of workers, which is 1 for an ordinary node. Throws CONFIG_INVALID. */
export function resolveWorkers({ workers = 1 }: NodeOptions, founders: number): number {
  const max = Math.floor(LIMITS.maxNodes / founders);
  if (workers <= max) return whole('workers', workers, 1, max);
  const reason = `each worker is a node, and a cluster has at most ${LIMITS.maxNodes}`;
  throw invalid('workers', String(workers), `at most ${max} for ${founders} initial members: ${reason}`);
}

/**
 * Returns the distance between the ports of consecutive workers in the default layout. The ports between them belong to
 * other machines, including those added later. Throws CONFIG_INVALID if machine number `lastMachine` does not fit.
 */
export function defaultPortStep(workers: number, lastMachine: number): number {
  const step = Math.min(DEFAULT_PORT_STEP, Math.floor(PORTS_PER_KIND / workers));
  if (lastMachine <= step) return step;
  throw new DcacheError(
    'CONFIG_INVALID',
    `with ${workers} workers, the default layout has ports for n1 to n${step}: for more, give --peers and the addresses`,
  );
}

/**
 * Returns the options of the worker `options.worker`, by default the first. Throws CONFIG_INVALID if any worker of the
 * machine would have an unusable id or port.
 * @param defaults The default addresses of the first worker.
 * @param portStep The distance between the ports of consecutive workers.
 */
export function planWorker(
  options: NodeOptions,
  machine: MachineConfig,
  defaults: DefaultNode,
  portStep: number,
): WorkerPlan {
  const lastId = workerId(machine.id, machine.workers);
  if (!isNodeId(lastId))
    throw invalid('id', machine.id, `shorter, because the worker ${lastId} may have 32 characters`);
  checkPorts(options, machine.workers, defaults, portStep);
  const { worker = 1 } = options;
  const portOffset = (worker - 1) * portStep;
  const own = { ...options, id: workerId(machine.id, worker), dataDir: workerDir(machine.dataFolder, worker) };
  for (const name of [...LISTENS, ...ADVERTISED]) own[name] = withPortOffset(options[name], portOffset);
  return { options: own, portOffset };
}

export function workerDir(machineDir: string, worker: number): string {
  return join(machineDir, `worker-${worker}`);
}

/** Leaves `off` and a host without a port unchanged. */
function withPortOffset(text: string | undefined, offset: number): string | undefined {
  if (text === undefined || parseAddress(text) === undefined) return text;
  return text.replace(/\d+$/, (port) => String(Number(port) + offset));
}

function checkPorts(options: NodeOptions, workers: number, defaults: DefaultNode, portStep: number): void {
  const owners = new Map<number, string>();
  for (const name of LISTENS) {
    const text = options[name] ?? defaults[name === 'listen' ? 'clientListen' : name];
    const first = parseAddress(text)?.port;
    if (first === undefined) continue;
    const span = (workers - 1) * portStep;
    if (first + span > MAX_PORT) throw invalid(name, text, `a port up to ${MAX_PORT - span} for ${workers} workers`);
    for (let port = first; port <= first + span; port += portStep) {
      const other = owners.get(port);
      if (other !== undefined) {
        throw new DcacheError(
          'CONFIG_INVALID',
          `with ${workers} workers, --${other} and --${flagOf(name)} would both use port ${port}: choose ports that ` +
            `are at least ${span + 1} apart`,
        );
      }
      owners.set(port, flagOf(name));
    }
  }
}
