/**
 * Runs a cluster of real processes: the built bin/dcache as users run it, in a temporary directory and on its own
 * ports. It serves the integration tests in test/process, the Kv conformance suite and the benchmarks.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DcacheError } from '../../src/base/errors.js';
import type { Mode } from '../../src/base/ids.js';
import { fetchClusterReport } from '../../src/net/grpc/cluster-client.js';
import { clientDialer, type ClientCredentials } from '../../src/net/security/client-dialer.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { Child, type ChildOptions } from './child.js';
import { requireBuild } from './dist.js';
import { freePorts } from './free-ports.js';
import { readManifest } from './manifest.js';
import { MAX_WAIT_MS, until } from './until.js';

export const DCACHE = join(import.meta.dirname, '../../bin/dcache');

/** The settings that all nodes of a cluster share. */
export interface ClusterShape {
  readonly mode: Mode;
  /** The number of founders: n1, n2, ... */
  readonly nodes: number;
  /** The code RS(k, m) of ecc mode. The default depends on the number of nodes. */
  readonly code?: { readonly k: number; readonly m: number };
  /** The number of workers of each planned node, in ecc mode. */
  readonly workers?: number;
  /** Flags of Node itself, such as --cpu-prof. */
  readonly execArgv?: readonly string[];
}

/** Where a node listens. */
export interface NodePlan {
  readonly id: string;
  readonly client: string;
  readonly control: string;
  /** Used in ecc mode only. */
  readonly data: string;
  readonly http: string;
  readonly redis: string;
  readonly redisCluster: string;
  readonly sentinel: string;
}

/** Flags without their dashes. */
export type NodeFlags = Readonly<Record<string, string>>;

export class ProcessCluster {
  /** Working folder of every process; data folders are below it. */
  readonly folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  readonly plans = new Map<string, NodePlan>();
  protected shape: ClusterShape;
  /** Flags that every node has beside its own. */
  private common: NodeFlags = {};
  /** What is added to the environment of a node. */
  environmentOf: (id: string) => Readonly<Record<string, string>> = () => ({});
  /** The program that a node runs when it is started: another release than this build, for example. */
  programOf: (id: string) => string = () => DCACHE;
  /** The credentials that the test presents. */
  credentials: ClientCredentials = {};
  private readonly nodes = new Map<string, Child>();
  private readonly children: Child[] = [];

  constructor(shape: ClusterShape) {
    requireBuild();
    this.shape = shape;
  }

  /** Starts a cluster and waits until it serves. Rejects with the nodes' output if it does not. */
  static start(shape: ClusterShape, flags: NodeFlags = {}): Promise<ProcessCluster> {
    return new ProcessCluster(shape).startOrStop(flags);
  }

  protected async startOrStop(flags: NodeFlags): Promise<this> {
    try {
      await this.startAll(flags);
    } catch (error) {
      await this.stop();
      throw error;
    }
    return this;
  }

  /** Node ids of the founders. */
  get founders(): string[] {
    return Array.from({ length: this.shape.nodes }, (_, i) => `n${i + 1}`);
  }

  /** Plans nodes of these names, with ports of their own. */
  async plan(...ids: string[]): Promise<void> {
    const ports = await freePorts(7 * ids.length, this.shape.workers);
    const next = (): string => `127.0.0.1:${ports.pop()}`;
    for (const id of ids) {
      const nodePorts = { client: next(), control: next(), data: next(), http: next() };
      this.plans.set(id, { id, ...nodePorts, redis: next(), redisCluster: next(), sentinel: next() });
    }
  }

  planOf(id: string): NodePlan {
    const plan = this.plans.get(id);
    if (plan === undefined) throw new Error(`no node ${id} is planned`);
    return plan;
  }

  /** Client addresses of all nodes that are planned, up or not. */
  get endpoints(): string[] {
    return [...this.plans.values()].map(({ client }) => client);
  }

  /** Returns the command line of a node, which is the same at each start. `changed` replaces or adds flags. */
  startCommand(id: string, changed: NodeFlags = {}): string[] {
    const flags = Object.entries({ ...this.flagsOf(id), ...this.common, ...changed });
    const program = this.programOf(id);
    // An earlier release gets no flags that it does not know.
    const known = program === DCACHE ? undefined : readManifest(join(program, '../..')).commands['node:start']?.flags;
    const given = flags.filter(([flag]) => known === undefined || flag in known);
    return ['node', 'start', ...given.flatMap(([flag, value]) => [`--${flag}`, value])];
  }

  /** Starts a node and waits until it listens. */
  async start(id: string, changed: NodeFlags = {}): Promise<Child> {
    const options = { execArgv: this.shape.execArgv ?? [], env: this.environmentOf(id) };
    const child = this.spawn(id, this.startCommand(id, changed), options, this.programOf(id));
    this.nodes.set(id, child);
    await child.waitForOutput(`${id} listens on`);
    return child;
  }

  /** Plans the founders, starts them with these flags, which all nodes have from then on, and waits until all of them serve. */
  async startAll(common: NodeFlags = {}): Promise<ClusterReport> {
    this.common = common;
    await this.plan(...this.founders);
    await Promise.all(this.founders.map((id) => this.start(id)));
    return this.untilServing();
  }

  /** The process in which a node was started last. */
  node(id: string): Child {
    const child = this.nodes.get(id);
    if (child === undefined) throw new Error(`${id} has not been started`);
    return child;
  }

  /** Process ids of the nodes that run. */
  get pids(): number[] {
    return [...this.nodes.values()].filter((child) => child.running).map((child) => child.pid);
  }

  /** Runs `dcache` in the cluster's folder; it is killed when the cluster is stopped if it still runs. */
  spawn(name: string, args: readonly string[], options: Partial<ChildOptions> = {}, program = DCACHE): Child {
    const child = new Child(name, [program, ...args], { cwd: this.folder, ...options });
    this.children.push(child);
    return child;
  }

  /** What `dcache cluster status` would show, asked of one node; undefined while it does not answer. */
  async status(id: string): Promise<ClusterReport | undefined> {
    try {
      return await fetchClusterReport(this.planOf(id).client, 2_000, clientDialer(this.credentials));
    } catch (error) {
      if (error instanceof DcacheError) return undefined;
      throw error;
    }
  }

  /** Returns the concatenated metrics of these nodes. */
  async metrics(...ids: readonly string[]): Promise<string> {
    const texts = ids.map(async (id) => (await fetch(`http://${this.planOf(id).http}/metrics`)).text());
    return (await Promise.all(texts)).join('\n');
  }

  /** Waits until the named nodes, or all, report that they serve, and agree. Resolves with the report of the first. */
  async untilServing(...ids: string[]): Promise<ClusterReport> {
    const wanted = ids.length > 0 ? ids : [...this.plans.keys()];
    return this.until(`${wanted.join(', ')} serve`, async () => {
      const report = await this.status(wanted[0] ?? '');
      const rows = wanted.map((id) => report?.nodes.find((node) => node.nodeId === id));
      const hasLeader = report?.nodes.some(({ role }) => role === 'leader');
      return hasLeader && rows.every((row) => row?.up === true && row.notServing === '') ? report : undefined;
    });
  }

  /** Returns the name of the leader, as soon as one of `ids` (or of all nodes) leads and the first of them knows it. */
  async leader(...ids: string[]): Promise<string> {
    const wanted = ids.length > 0 ? ids : [...this.plans.keys()];
    return this.until(`one of ${wanted.join(', ')} is leader`, async () => {
      const report = await this.status(wanted[0] ?? '');
      return report?.nodes.find((node) => node.role === 'leader' && wanted.includes(node.nodeId))?.nodeId;
    });
  }

  /** Waits for a condition. When it does not come true, the error has the last lines of every process. */
  until<T>(
    what: string,
    condition: () => Promise<T | false | undefined> | T | false | undefined,
    deadlineMs = MAX_WAIT_MS,
  ): Promise<T> {
    const onFailure = (): string => this.children.map((child) => child.tail).join('\n');
    return until(what, condition, { deadlineMs, onFailure });
  }

  /** Ends all processes, drained if `signal` asks for it, and removes their data. */
  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGKILL'): Promise<void> {
    const running = this.children.filter((child) => child.running);
    for (const child of running) child.signal(signal);
    await Promise.all(running.map((child) => child.exited));
    rmSync(this.folder, { recursive: true, force: true });
  }

  private flagsOf(id: string): Record<string, string> {
    const { mode, code, workers } = this.shape;
    const { client, control, data, http, redis, redisCluster, sentinel } = this.planOf(id);
    const peers = this.founders.map((founder) => `${founder}=${this.planOf(founder).control}`).join(',');
    const ofRedis = { 'redis-listen': redis, 'redis-cluster-listen': redisCluster, 'sentinel-listen': sentinel };
    const listen = { listen: client, 'control-listen': control, 'http-listen': http, ...ofRedis };
    const modeFlags = mode === 'raft' ? {} : { 'data-listen': data };
    const codeFlags = code === undefined ? {} : { k: String(code.k), m: String(code.m) };
    const workerFlags = workers === undefined ? {} : { workers: String(workers) };
    return { mode, id, peers, 'data-dir': `data-${id}`, ...listen, ...modeFlags, ...codeFlags, ...workerFlags };
  }
}

/** Whether the running process of every node is in sync in all of its groups, and is primary for its own partitions. */
export function isRedundant({ map, nodes }: ClusterReport): boolean {
  if (map === undefined || map.groups.length === 0) return false;
  const incarnations = new Map(nodes.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  const positions = map.groups.flatMap((group) => group.positions);
  return positions.every(
    ({ state, holder, incarnation, role, primary }) =>
      state === 'in-sync' && incarnations.get(holder) === incarnation && (role === 'parity' || primary === holder),
  );
}
