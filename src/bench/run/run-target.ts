/** The cluster that a run targets: either an existing one or one started for the run. */
import { DcacheError } from '../../base/errors.js';
import { fetchClusterReport } from '../../net/grpc/cluster-client.js';
import { clientDialer, type ClientCredentials } from '../../net/security/client-dialer.js';
import type { Dialer } from '../../net/security/dialer.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { LinkProxies } from '../cluster/link-proxies.js';
import { toleratedFailures, type ClusterShape } from '../cluster/shape.js';
import { SpawnedCluster } from '../cluster/spawned-cluster.js';
import { localPids } from '../measure/node-sampler.js';
import type { TargetDescription } from '../report/run-report.js';
import type { FaultStep } from '../workload/fault-schedule.js';

export interface RunTarget {
  readonly description: TargetDescription;
  readonly nodeIds: readonly string[];
  readonly endpoints: readonly string[];
  /** The credentials for connecting to the endpoints. */
  readonly credentials?: ClientCredentials;
  /** Fetches the cluster report. Resolves with undefined while no node responds. */
  report(): Promise<ClusterReport | undefined>;
  pids(report: ClusterReport | undefined): ReadonlyMap<string, number>;
  /** Injects a fault. Defined only if this run started the nodes. */
  readonly execute: ((step: FaultStep) => Promise<void>) | undefined;
  stop(): Promise<void>;
}

const REQUEST_TIMEOUT_MS = 2_000;

export interface SpawnTargetOptions {
  /** Puts a proxy in front of every node, which `cut` requires. */
  readonly proxied: boolean;
  readonly signal: AbortSignal;
}

/** Starts a cluster for the run. Rejects with INVALID_ARGUMENT if links cannot be cut on this platform. */
export async function spawnTarget(shape: ClusterShape, options: SpawnTargetOptions): Promise<RunTarget> {
  const { proxied, signal } = options;
  if (proxied) LinkProxies.requirePlatformSupport();
  const cluster = await SpawnedCluster.start(shape, { network: proxied ? new LinkProxies() : undefined, signal });
  return {
    description: { kind: 'spawned', ...describe(shape), proxied },
    nodeIds: cluster.nodeIds,
    endpoints: cluster.endpoints,
    report: () => cluster.report(),
    pids: () => cluster.pids,
    execute: (step) => cluster.execute(step),
    stop: () => cluster.stop(),
  };
}

/**
 * Connects to an existing cluster. Rejects with UNREACHABLE if no endpoint responds, or with NOT_ENOUGH_NODES if the
 * cluster is not serving.
 */
export async function runningTarget(
  endpoints: readonly string[],
  credentials: ClientCredentials = {},
): Promise<RunTarget> {
  const dialer = clientDialer(credentials);
  const first = await firstReport(endpoints, dialer);
  const { nodes, map } = first;
  // The flags of the nodes have the code only until the groups exist.
  const ecc = map !== undefined && map.groups.length > 0 ? map : nodes.find((node) => node.ecc !== undefined)?.ecc;
  const code = map === undefined ? undefined : ecc && { k: ecc.k, m: ecc.m };
  const shape: ClusterShape = { mode: map === undefined ? 'raft' : 'ecc', nodes: nodes.length, code };
  const notServingNode = nodes.find(({ up, notServing }) => up && notServing !== '');
  if (notServingNode !== undefined)
    throw new DcacheError(
      'NOT_ENOUGH_NODES',
      `${notServingNode.nodeId} is not serving: ${notServingNode.notServing}; see \`dcache cluster status\``,
    );
  return {
    description: { kind: 'running', ...describe(shape), proxied: false },
    nodeIds: nodes.map(({ nodeId }) => nodeId),
    endpoints,
    credentials,
    report: () => firstReport(endpoints, dialer).catch(() => undefined), // The sampler records a missing report.
    pids: localPids,
    execute: undefined,
    stop: () => Promise.resolve(),
  };
}

function describe(shape: ClusterShape): Omit<TargetDescription, 'kind' | 'proxied'> {
  return { mode: shape.mode, nodes: shape.nodes, ...(shape.code ?? {}), tolerates: toleratedFailures(shape) };
}

async function firstReport(endpoints: readonly string[], dialer: Dialer): Promise<ClusterReport> {
  for (const address of endpoints) {
    try {
      return await fetchClusterReport(address, REQUEST_TIMEOUT_MS, dialer);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error; // The next node may be up.
    }
  }
  throw new DcacheError(
    'UNREACHABLE',
    `no node is reachable at ${endpoints.join(', ')}; start a cluster with \`dcache cluster start\`, specify ` +
      'another one with --endpoints, or let this command start one with --spawn',
  );
}
