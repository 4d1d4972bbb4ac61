/**
 * Runs a complete default-layout cluster on this machine, with one child process per node. The nodes are stopped
 * together.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DcacheError, EXIT_RESTART } from '../../base/errors.js';
import type { Mode } from '../../base/ids.js';
import type { Code } from '../../core/cluster/code-layout.js';
import { defaultNode } from '../../core/cluster/default-layout.js';
import { plannedTolerance } from '../../core/cluster/placement/layout.js';
import { fetchClusterReport } from '../../net/grpc/cluster-client.js';
import { resolveConfig } from '../../node/config/config.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { LOADING_REASON } from '../../service/reports/status/sentences.js';
import { withConnectionArgs } from '../../service/reports/status/typed-commands.js';
import { dialerOfEnvironment } from '../flags/credentials.js';
import { basePortFlag, nextSteps, type StartedCluster } from '../hints/next-steps.js';
import { programName } from '../hints/program.js';
import { startCommand } from '../hints/start-command.js';
import { terminalWidth } from '../output/output.js';
import { statusTable } from '../tables/status-table.js';
import { ClusterShutdown } from './cluster-shutdown.js';
import { type NodeExit, sharedEnvironment, SupervisedNode } from './supervised-node.js';

/** Nodes that share a busy machine start slowly. One that fails exits, which is reported at once. */
const START_TIMEOUT_MS = 120_000;
const POLL_MS = 150;
/** The base-port distance between two clusters on one machine at which none of their ports collide. */
const BASE_PORT_STEP = 1_000;

export interface LocalClusterOptions {
  /** The mode and size. Omitted values default as in `node start`. */
  readonly mode: string | undefined;
  readonly nodes: number | undefined;
  readonly k: number | undefined;
  readonly m: number | undefined;
  readonly basePort: number;
  readonly dataDir: string;
  readonly logLevel: string;
  /** Further arguments for every node. */
  readonly nodeArguments?: readonly string[];
  /** The cluster secret among those arguments, without which a cluster that has users reports nothing. */
  readonly secretFile?: string | undefined;
  readonly print: (line: string) => void;
}

/**
 * Resolves when all nodes have exited: with a message if some of them have not written their values, and otherwise with undefined.
 * Rejects when the cluster cannot be started.
 */
export async function runLocalCluster(options: LocalClusterOptions): Promise<string | undefined> {
  const { print } = options;
  const shape = resolveShape(options);
  await rejectIfRunning(options);
  const running: SupervisedNode[] = [];
  // The handlers are installed first, because a signal that killed this process would orphan the nodes.
  const shutdown = new ClusterShutdown(print);
  let report: ClusterReport | undefined;
  try {
    for (let number = 1; number <= shape.nodes; number++) {
      const node = startNodeProcess(number, shape, options);
      running.push(node);
      shutdown.add(node);
    }
    report = await untilServing(running, options);
    print(statusTable(report, terminalWidth()));
    print(nextSteps(describeStarted(report, running, shape), programName(), process.env));
  } catch (error) {
    if (!shutdown.isRequested) {
      shutdown.stopNodes();
      await shutdown.finished();
      throw error;
    }
  }
  for (const { nodeId, logFile, exited } of running) {
    void exited.then(({ how }) => {
      if (shutdown.isRequested || report === undefined) return;
      print(
        `${nodeId} ${how}; its log is ${logFile}. Start it again in another terminal: ${restartCommand(nodeId, report)}`,
      );
    });
  }
  const unclean = await shutdown.finished();
  if (unclean.length > 0 && shape.mode === 'ecc' && writesValuesOnStop(report)) {
    const exits = unclean.map(({ nodeId, how }) => `${nodeId} ${how}`).join(', ');
    return `not all nodes have written their values: ${exits}. The values are lost unless enough other nodes have theirs; the logs are in ${join(options.dataDir, shape.mode)}`;
  }
  if (shutdown.isRequested) print('stopped');
  return undefined;
}

/** @param report Undefined if the cluster never came up, in which case its setting is unknown. */
function writesValuesOnStop(report: ClusterReport | undefined): boolean {
  return report?.nodes.some(({ ecc }) => ecc?.persistence?.persist === 'stop') ?? true;
}

/** Throws PORT_IN_USE if a default-layout cluster is already running on these ports. */
async function rejectIfRunning(options: LocalClusterOptions): Promise<void> {
  const { basePort } = options;
  const { nodes, mode } = (await queryFirstNode(options)) ?? {};
  if (nodes === undefined) return;
  const names = nodes.filter(({ up }) => up).map(({ nodeId }) => nodeId);
  const status = withConnectionArgs({ program: programName(), flags: basePortFlag(basePort) }, 'dcache cluster status');
  const another = `--base-port ${basePort + BASE_PORT_STEP}`;
  throw new DcacheError(
    'PORT_IN_USE',
    `a cluster is already running here: ${names.join(', ')}, ${mode} mode. A second cluster needs other ` +
      `ports: ${another}. See: ${status}`,
  );
}

/** The settings that must be the same on all nodes of a cluster. */
interface Shape {
  readonly mode: Mode;
  readonly nodes: number;
  readonly basePort: number;
  /** Undefined in raft mode. */
  readonly code: Code | undefined;
}

/** Validates the shape here, so that an error is reported once instead of in every node's log. */
function resolveShape({ mode: given, nodes, k, m, basePort }: LocalClusterOptions): Shape {
  const { mode, founders, ecc } = resolveConfig({ mode: given, nodes, k, m }, 1);
  return { mode, nodes: founders.length, basePort, code: ecc };
}

function shapeFlags({ mode, nodes, basePort, code }: Shape): string[] {
  const flags = ['--mode', mode, '--nodes', String(nodes), '--base-port', String(basePort)];
  return code === undefined ? flags : [...flags, '--k', String(code.k), '--m', String(code.m)];
}

/** Returns a node's start command, as the node reported it when all nodes were up. */
function restartCommand(nodeId: string, report: ClusterReport): string {
  const node = report.nodes.find((other) => other.nodeId === nodeId);
  return node === undefined ? '' : startCommand(node, report);
}

function startNodeProcess(
  number: number,
  shape: Shape,
  { dataDir, logLevel, nodeArguments = [], print }: LocalClusterOptions,
): SupervisedNode {
  const { nodeId } = defaultNode(number);
  const folder = join(dataDir, shape.mode, nodeId);
  const flags = [...shapeFlags(shape), '--id', nodeId, '--data-dir', folder, '--log-level', logLevel, ...nodeArguments];
  // Except for `cluster restart`, a node stays down, so that the operator can inspect its log.
  const restartAfterMs = ({ code }: NodeExit): number | undefined => {
    if (code !== EXIT_RESTART) return undefined;
    print(`${nodeId} has exited and is restarting`);
    return 0;
  };
  const environment = sharedEnvironment(process.env);
  return new SupervisedNode({ nodeId, flags, environment, logFile: join(folder, 'node.log') }, { restartAfterMs });
}

/** Waits until all nodes are up and a leader is elected. Rejects as soon as a node exits. */
async function untilServing(running: readonly SupervisedNode[], options: LocalClusterOptions): Promise<ClusterReport> {
  let deadline = performance.now() + START_TIMEOUT_MS;
  const someExit = Promise.race(
    running.map(async ({ nodeId, logFile, exited }) => ({ nodeId, logFile, how: (await exited).how })),
  );
  for (;;) {
    const outcome = await Promise.race([someExit, queryFirstNode(options)]);
    if (outcome !== undefined && 'how' in outcome) {
      throw new DcacheError(
        'CONFIG_INVALID',
        `${outcome.nodeId} ${outcome.how}${lastError(outcome.logFile)}; its log is ${outcome.logFile}`,
      );
    }
    if (outcome !== undefined && isServing(outcome, running)) return outcome;
    // Loading gigabytes is slow.
    if (outcome?.nodes.some(({ notServing }) => notServing === LOADING_REASON) === true)
      deadline = performance.now() + START_TIMEOUT_MS;
    if (performance.now() > deadline) {
      throw new DcacheError(
        'NO_LEADER',
        `the cluster is not serving after ${START_TIMEOUT_MS / 1000} s; see the logs of the nodes, for example ` +
          `${running[0]?.logFile}`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** Returns the last error in a node's log, which explains its exit. */
function lastError(logFile: string): string {
  const errors = readFileSync(logFile, 'utf8').match(/^error: .*$/gm);
  return errors === null ? '' : `: ${errors.at(-1)?.slice('error: '.length)}`;
}

/**
 * Returns whether all of these processes are serving. If another cluster holds the ports, its nodes respond until ours
 * detect the conflict.
 */
function isServing({ up, nodes }: ClusterReport, running: readonly SupervisedNode[]): boolean {
  const pids = running.map(({ pid }) => pid);
  return up === running.length && nodes.every(({ notServing, pid }) => notServing === '' && pids.includes(pid));
}

/**
 * Fetches the first node's report, or undefined if it does not respond. Rejects if the environment specifies an
 * unusable user or files.
 */
async function queryFirstNode({ basePort, secretFile }: LocalClusterOptions): Promise<ClusterReport | undefined> {
  const dialer = dialerOfEnvironment(secretFile);
  try {
    return await fetchClusterReport(defaultNode(1, basePort).clientListen, 1_000, dialer);
  } catch (error) {
    if (error instanceof DcacheError) return undefined; // The node is not up yet.
    throw error;
  }
}

function describeStarted(report: ClusterReport, running: readonly SupervisedNode[], shape: Shape): StartedCluster {
  const nodes = running.flatMap((child) => {
    const node = report.nodes.find(({ nodeId }) => nodeId === child.nodeId);
    return node === undefined ? [] : [{ ...node, logFile: child.logFile }];
  });
  const { mode, basePort } = shape;
  return { mode, basePort, toleratedFailures: plannedTolerance(nodes.length, report.map).nodes, nodes };
}
