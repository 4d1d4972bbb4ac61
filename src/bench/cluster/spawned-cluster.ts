/**
 * Runs a cluster for a benchmark: real bin/dcache processes on free loopback ports, with their data in a temporary
 * directory. Its nodes can be killed, restarted, paused and partitioned from each other.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isLoopback } from '../../base/address.js';
import { assertNever } from '../../base/assert.js';
import { DcacheError, EXIT_RESTART } from '../../base/errors.js';
import { committedIn, isFullyRedundant } from '../../core/cluster/redundancy.js';
import { fetchClusterReport } from '../../net/grpc/cluster-client.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import type { FaultStep } from '../workload/fault-schedule.js';
import { freePorts } from './free-ports.js';
import { OPEN, type LinkCondition } from './link-flow.js';
import type { ClusterNetwork } from './network.js';
import type { NodeAddresses } from './node-addresses.js';
import { NodeProcess } from './node-process.js';
import type { ClusterShape } from './shape.js';
import { makeTempDir, removeTempDir } from './temporary-folder.js';

const DCACHE = fileURLToPath(new URL('../../../bin/dcache', import.meta.url));
const START_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
const REQUEST_TIMEOUT_MS = 1_000;

export interface SpawnOptions {
  /** Enables link faults between nodes, which `cut` requires. Without it, nodes listen directly on loopback. */
  readonly network?: ClusterNetwork | undefined;
  /** Restarts nodes that exit because a restart was requested, as `cluster start` does. */
  readonly supervised?: boolean | undefined;
  /** The directory in which the nodes' logs are kept. By default they are stored with the data and removed with it. */
  readonly logDir?: string | undefined;
  /** Defaults to `warn`. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | undefined;
  /** Additional command-line flags for every node. */
  readonly flags?: readonly string[];
  /** Returns additional environment variables for a node. */
  readonly environmentOf?: (nodeId: string) => Readonly<Record<string, string>>;
  /** Aborts the startup. */
  readonly signal?: AbortSignal | undefined;
}

export class SpawnedCluster {
  readonly shape: ClusterShape;
  private readonly addresses: readonly NodeAddresses[];
  private readonly folder = makeTempDir('bench');
  private readonly processes = new Map<string, NodeProcess>();
  private readonly paused = new Set<string>();
  private readonly givenNetwork: ClusterNetwork | undefined;
  private readonly supervised: boolean;
  private readonly logDir: string;
  private readonly logLevel: string;
  private readonly flags: readonly string[];
  private readonly environmentOf: SpawnOptions['environmentOf'];
  private stopping = false;

  private constructor(shape: ClusterShape, addresses: readonly NodeAddresses[], options: SpawnOptions) {
    this.shape = shape;
    this.addresses = addresses;
    this.givenNetwork = options.network;
    this.supervised = options.supervised === true;
    this.logDir = options.logDir ?? this.folder;
    this.flags = options.flags ?? [];
    this.environmentOf = options.environmentOf;
    this.logLevel = options.logLevel ?? 'warn';
  }

  /** Resolves when all nodes are serving. Otherwise rejects with the nodes' output. */
  static async start(shape: ClusterShape, options: SpawnOptions = {}): Promise<SpawnedCluster> {
    const { network, signal } = options;
    const ports = await freePorts(5 * shape.nodes);
    const addresses = Array.from({ length: shape.nodes }, (_, i): NodeAddresses => {
      const [clientPort = 0, controlPort = 0, dataPort = 0, redisPort = 0, redisClusterPort = 0] = ports.slice(5 * i);
      const hosts = network?.hostsOf(i + 1) ?? { host: '127.0.0.1', advertisedHost: '127.0.0.1' };
      const ofRedis = { redisPort, redisClusterPort };
      return { nodeId: `n${i + 1}`, ...hosts, clientPort, controlPort, dataPort, ...ofRedis };
    });
    const cluster = new SpawnedCluster(shape, addresses, options);
    try {
      await network?.open(addresses, () => cluster.pids);
      for (const { nodeId } of addresses) cluster.startNode(nodeId);
      await cluster.untilFullyRedundant(START_TIMEOUT_MS, signal);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  get nodeIds(): string[] {
    return this.addresses.map(({ nodeId }) => nodeId);
  }

  /** The client addresses of all nodes, whether up or down. */
  get endpoints(): string[] {
    return this.addresses.map(({ advertisedHost, clientPort }) => `${advertisedHost}:${clientPort}`);
  }

  get redisEndpoints(): string[] {
    return this.addresses.map(({ host, redisPort }) => `${host}:${redisPort}`);
  }

  /** The addresses for Redis Cluster clients. */
  get redisClusterEndpoints(): string[] {
    return this.addresses.map(({ host, redisClusterPort }) => `${host}:${redisClusterPort}`);
  }

  /** The process ids of the running nodes, by node id. */
  get pids(): Map<string, number> {
    return new Map(
      [...this.processes].flatMap(([nodeId, { running, pid }]) => (running ? [[nodeId, pid] as const] : [])),
    );
  }

  /** Throws INVALID_ARGUMENT if the cluster was started without a network. */
  get network(): ClusterNetwork {
    if (this.givenNetwork === undefined)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        'the links between the nodes of this cluster do not support fault injection',
      );
    return this.givenNetwork;
  }

  /** Injects a planned fault. Rejects with INVALID_ARGUMENT for a node that this cluster did not start. */
  async execute(step: FaultStep): Promise<void> {
    switch (step.type) {
      case 'kill':
        await this.processOf(step.nodeId).kill();
        return;
      case 'restart':
        this.startNode(step.nodeId);
        return;
      case 'pause':
        this.pause(step.nodeId);
        return;
      case 'resume':
        this.resume(step.nodeId);
        return;
      case 'cut':
        return this.setLink(step.between, { type: 'held' });
      case 'mend':
        return this.setLink(step.between, OPEN);
      default:
        assertNever(step, 'fault');
    }
  }

  /** Suspends a node's process until `resume` is called. */
  pause(nodeId: string): void {
    this.processOf(nodeId).signal('SIGSTOP');
    this.paused.add(nodeId);
  }

  resume(nodeId: string): void {
    this.processOf(nodeId).signal('SIGCONT');
    this.paused.delete(nodeId);
  }

  /**
   * Returns what `cluster status` would show: the report of the first responding node that is not in `omissions`, or
   * undefined if none responds.
   */
  async report(omissions: ReadonlySet<string> = new Set()): Promise<ClusterReport | undefined> {
    for (const [i, { nodeId }] of this.addresses.entries()) {
      if (this.processes.get(nodeId)?.running !== true || this.paused.has(nodeId) || omissions.has(nodeId)) continue;
      try {
        return await fetchClusterReport(this.endpoints[i] ?? '', REQUEST_TIMEOUT_MS);
      } catch (error) {
        if (!(error instanceof DcacheError)) throw error; // This node is not up yet, but the next may be.
      }
    }
    return undefined;
  }

  /**
   * Waits until every node is serving and the cluster is fully redundant. Rejects with NO_LEADER on timeout, or with
   * CONFIG_INVALID if a node exits in the meantime.
   */
  async untilFullyRedundant(timeoutMs: number, signal?: AbortSignal): Promise<ClusterReport> {
    const deadlineMs = performance.now() + timeoutMs;
    let before: ClusterReport | undefined;
    for (;;) {
      signal?.throwIfAborted();
      const dead = [...this.processes.values()].find(({ running }) => !running);
      if (dead !== undefined)
        throw new DcacheError('CONFIG_INVALID', `${dead.name} ${await dead.exited}. Its last output:\n${dead.tail()}`);
      const report = await this.report();
      if (
        report !== undefined &&
        report.nodes.length === this.addresses.length &&
        isFullyRedundant(report, committedIn(before))
      )
        return report;
      before = report;
      if (performance.now() > deadlineMs) {
        const tails = [...this.processes.values()].map((node) => `${node.name}: ${node.tail()}`).join('\n');
        throw new DcacheError('NO_LEADER', `the cluster is not fully redundant after ${timeoutMs / 1000} s:\n${tails}`);
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /** Kills all processes immediately and removes their data. Idempotent. */
  async stop(): Promise<void> {
    this.stopping = true;
    await Promise.all([...this.processes.values()].map((node) => node.kill()));
    await this.givenNetwork?.close();
    removeTempDir(this.folder);
  }

  /** Returns the most recent process of a node. Throws INVALID_ARGUMENT for a node that this cluster did not start. */
  processOf(nodeId: string): NodeProcess {
    const node = this.processes.get(nodeId);
    if (node === undefined) throw new DcacheError('INVALID_ARGUMENT', `${nodeId} was not started here`);
    return node;
  }

  dataDirOf(nodeId: string): string {
    return join(this.folder, nodeId);
  }

  /**
   * Starts a stopped node on its existing data. Throws INVALID_ARGUMENT for a node that is not part of this cluster.
   */
  startNode(nodeId: string): void {
    const address = this.addresses.find((known) => known.nodeId === nodeId);
    if (address === undefined) throw new DcacheError('INVALID_ARGUMENT', `${nodeId} was not started here`);
    const data = this.dataDirOf(nodeId);
    mkdirSync(data, { recursive: true });
    const command = [process.execPath, DCACHE, 'node', 'start', ...this.flagsOf(address, data), ...this.flags];
    const env = { ...this.environmentOf?.(nodeId), ...(this.supervised && { DCACHE_SUPERVISED: '1' }) };
    const logFile = join(this.logDir, `${nodeId}.log`);
    const placed = this.givenNetwork?.commandAt(nodeId, command) ?? command;
    const node = new NodeProcess(nodeId, placed, logFile, { withChannel: true, env });
    this.processes.set(nodeId, node);
    void node.exited.then(() => {
      if (node.exitCode === EXIT_RESTART && this.supervised && !this.stopping) this.startNode(nodeId);
    });
  }

  /** Sets the condition in both directions. */
  private async setLink([one, other]: readonly [string, string], condition: LinkCondition): Promise<void> {
    await Promise.all([this.network.set(one, other, condition), this.network.set(other, one, condition)]);
  }

  private flagsOf({ nodeId, host, advertisedHost, ...ports }: NodeAddresses, data: string): string[] {
    const { mode, code } = this.shape;
    const peers = this.addresses.map((peer) => `${peer.nodeId}=${peer.advertisedHost}:${peer.controlPort}`).join(',');
    const flags = {
      mode,
      id: nodeId,
      peers,
      listen: `${host}:${ports.clientPort}`,
      'control-listen': `${host}:${ports.controlPort}`,
      'http-listen': 'off',
      'redis-listen': `${host}:${ports.redisPort}`,
      'redis-cluster-listen': `${host}:${ports.redisClusterPort}`,
      'redis-advertise': `${host}:${ports.redisClusterPort}`,
      'sentinel-listen': 'off',
      'advertise-host': advertisedHost,
      'data-dir': data,
      'log-level': this.logLevel,
      ...(code === undefined
        ? {}
        : { k: String(code.k), m: String(code.m), 'data-listen': `${host}:${ports.dataPort}` }),
    };
    // Other hosts are those of a private network that the caller has made.
    const access = isLoopback(host) ? [] : ['--insecure'];
    return [...Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]), ...access];
  }
}
