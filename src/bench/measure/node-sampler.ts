/** Periodically samples the nodes of a cluster: CPU time, memory, store size and network traffic. */
import { execFile } from 'node:child_process';
import { isLoopback, parseAddress } from '../../base/address.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import type { NodeSample, NodeSeries, ProcessSample } from '../report/run-report.js';
import { cpuSecondsOf, residentBytesOf } from './proc.js';

export interface SamplerOptions {
  readonly nodeIds: readonly string[];
  readonly intervalMs: number;
  /** Whether nodes reach each other through proxies, in which case inter-node traffic cannot be identified. */
  readonly proxied: boolean;
  /** The start of the measured phase, on the `performance` clock. */
  readonly beginsAtMs: number;
  /** Fetches the cluster report. Resolves with undefined while no node responds. */
  readonly report: () => Promise<ClusterReport | undefined>;
  /**
   * Returns the process ids of the nodes on this machine, by node id. Ids that are not otherwise known are taken from
   * the report.
   */
  readonly pids: (report: ClusterReport | undefined) => ReadonlyMap<string, number>;
}

interface PreviousSample {
  readonly atMs: number;
  readonly cpuSeconds: number;
}

export class NodeSampler {
  private readonly options: SamplerOptions;
  private readonly series: Map<string, NodeSample[]>;
  private readonly driverSamples: ProcessSample[] = [];
  private readonly traffic = new TrafficMeter();
  /** The previous sample by pid. */
  private readonly before = new Map<number, PreviousSample>();
  private lastAtMs: number | undefined;
  private stopped = false;
  private readonly finished: Promise<void>;

  constructor(options: SamplerOptions) {
    this.options = options;
    this.series = new Map(options.nodeIds.map((nodeId) => [nodeId, []]));
    this.finished = this.run();
  }

  get nodes(): NodeSeries[] {
    return [...this.series].map(([nodeId, samples]) => ({ nodeId, samples }));
  }

  get driver(): readonly ProcessSample[] {
    return this.driverSamples;
  }

  /** Stops sampling and resolves after a final sample. */
  stop(): Promise<void> {
    this.stopped = true;
    return this.finished;
  }

  private async run(): Promise<void> {
    const { intervalMs } = this.options;
    let nextMs = performance.now();
    for (;;) {
      const isLast = this.stopped;
      await this.sample();
      if (isLast) return;
      nextMs = Math.max(nextMs + intervalMs, performance.now() + intervalMs / 4);
      while (!this.stopped && performance.now() < nextMs)
        await new Promise((resolve) => setTimeout(resolve, Math.min(50, Math.max(1, nextMs - performance.now()))));
    }
  }

  private async sample(): Promise<void> {
    const { report: fetchReport, pids: pidsOf, beginsAtMs, proxied } = this.options;
    const [report, sockets] = await Promise.all([fetchReport(), readSockets()]);
    const nowMs = performance.now();
    const atMs = Math.round(nowMs - beginsAtMs);
    const pids = pidsOf(report);
    const traffic = sockets && this.traffic.advance(sockets, new Set(pids.values()));
    const sinceSeconds = this.lastAtMs === undefined ? undefined : (nowMs - this.lastAtMs) / 1000;
    this.lastAtMs = nowMs;
    const rows = new Map(report?.nodes.map((node) => [node.nodeId, node]));
    for (const [nodeId, samples] of this.series) {
      const pid = pids.get(nodeId);
      const used = pid === undefined ? undefined : this.processSample(pid, atMs);
      const moved = sinceSeconds === undefined || pid === undefined ? undefined : traffic?.get(pid);
      samples.push({
        atMs,
        ...storeOf(rows.get(nodeId)),
        ...processOf(used),
        ...trafficOf(moved, sinceSeconds, proxied),
      });
    }
    const driver = this.processSample(process.pid, atMs);
    if (driver !== undefined) this.driverSamples.push(driver);
  }

  /** Returns undefined if the process does not exist or the system does not report on it. */
  private processSample(pid: number, atMs: number): ProcessSample | undefined {
    const residentBytes = residentBytesOf([pid]);
    if (residentBytes === 0) return undefined;
    const cpuSeconds = cpuSecondsOf([pid]);
    const before = this.before.get(pid);
    this.before.set(pid, { atMs, cpuSeconds });
    const cpus = before === undefined ? 0 : ((cpuSeconds - before.cpuSeconds) / Math.max(1, atMs - before.atMs)) * 1000;
    return { atMs, cpus, residentBytes };
  }
}

/**
 * Returns the process ids of those nodes of a running cluster that are on this machine, going by their reported pid and
 * address.
 */
export function localPids(report: ClusterReport | undefined): Map<string, number> {
  const local = (report?.nodes ?? []).filter(
    ({ up, clientAddress }) => up && isLoopback(parseAddress(clientAddress)?.host ?? ''),
  );
  return new Map(local.map(({ nodeId, pid }) => [nodeId, pid]));
}

function storeOf(node: NodeReport | undefined): Pick<NodeSample, 'up' | 'storeBytes' | 'storeBytesFor'> {
  if (node === undefined || !node.up) return { up: false, storeBytes: null, storeBytesFor: null };
  return { up: true, storeBytes: node.bytes, storeBytesFor: node.bytesFor };
}

function processOf(sample: ProcessSample | undefined): Pick<NodeSample, 'cpus' | 'residentBytes'> {
  return { cpus: sample?.cpus ?? null, residentBytes: sample?.residentBytes ?? null };
}

function trafficOf(
  traffic: ProcessTraffic | undefined,
  seconds: number | undefined,
  proxied: boolean,
): Pick<NodeSample, 'sentPerSecond' | 'receivedPerSecond' | 'sentToNodesPerSecond'> {
  if (traffic === undefined || seconds === undefined)
    return { sentPerSecond: null, receivedPerSecond: null, sentToNodesPerSecond: null };
  return {
    sentPerSecond: traffic.sentBytes / seconds,
    receivedPerSecond: traffic.receivedBytes / seconds,
    sentToNodesPerSecond: proxied ? null : traffic.sentToNodesBytes / seconds,
  };
}

/**
 * The bytes that a process has sent and received on a TCP socket, as counted by the kernel and reported by ss(8) of
 * iproute2. Linux only.
 */
interface SocketBytes {
  readonly pid: number;
  readonly local: string;
  readonly remote: string;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** The TCP segments sent, including bare acknowledgements. */
  readonly sentPackets: number;
}

const MAX_OUTPUT_BYTES = 16 * 1024 * 1024;

/**
 * Returns the counters of the open sockets, or undefined if ss is not installed. Only root sees the processes of other
 * users.
 */
export function readSockets(): Promise<readonly SocketBytes[] | undefined> {
  return new Promise((resolve) => {
    execFile(
      'ss',
      ['-tinOHp'],
      { maxBuffer: MAX_OUTPUT_BYTES, timeout: 10_000, killSignal: 'SIGKILL' },
      (error, stdout) => {
        resolve(error === null ? parseSockets(stdout) : undefined);
      },
    );
  });
}

/**
 * Parses the output of ss, which has one line per socket: state, two queue lengths, local address, remote address, then
 * further fields.
 */
export function parseSockets(text: string): SocketBytes[] {
  return text.split('\n').flatMap((line) => {
    const [, , , local, remote] = line.trim().split(/\s+/);
    const pid = /pid=(\d+)/.exec(line)?.[1];
    if (local === undefined || remote === undefined || pid === undefined) return [];
    // Without traffic the kernel leaves a counter out.
    const counter = (name: string): number => Number(new RegExp(`\\b${name}:(\\d+)`).exec(line)?.[1] ?? 0);
    const [sentBytes, receivedBytes] = [counter('bytes_sent'), counter('bytes_received')];
    return [{ pid: Number(pid), local, remote, sentBytes, receivedBytes, sentPackets: counter('segs_out') }];
  });
}

interface ProcessTraffic {
  readonly sentBytes: number;
  readonly receivedBytes: number;
  readonly sentToNodesBytes: number;
  readonly packetsToNodes: number;
}

/** Sums the traffic on each process's sockets since the previous sample. Sockets may open and close between samples. */
export class TrafficMeter {
  private seen = new Map<string, SocketBytes>();

  /**
   * Returns the traffic of each given process since the last call, by pid. Traffic on a socket between its last sample
   * and its close is not counted.
   */
  advance(sockets: readonly SocketBytes[], pids: ReadonlySet<number>): Map<number, ProcessTraffic> {
    const own = sockets.filter(({ pid }) => pids.has(pid));
    const ends = new Set(own.map(({ local, remote }) => `${local} ${remote}`));
    const seen = new Map<string, SocketBytes>();
    const traffic = new Map<number, ProcessTraffic>();
    for (const socket of own) {
      const { pid, local, remote } = socket;
      const key = `${pid} ${local} ${remote}`;
      const before = this.seen.get(key);
      seen.set(key, socket);
      const sent = socket.sentBytes - (before?.sentBytes ?? 0);
      const received = socket.receivedBytes - (before?.receivedBytes ?? 0);
      const packets = socket.sentPackets - (before?.sentPackets ?? 0);
      const isToNode = ends.has(`${remote} ${local}`);
      const sum = traffic.get(pid) ?? { sentBytes: 0, receivedBytes: 0, sentToNodesBytes: 0, packetsToNodes: 0 };
      traffic.set(pid, {
        sentBytes: sum.sentBytes + sent,
        receivedBytes: sum.receivedBytes + received,
        sentToNodesBytes: sum.sentToNodesBytes + (isToNode ? sent : 0),
        packetsToNodes: sum.packetsToNodes + (isToNode ? packets : 0),
      });
    }
    this.seen = seen;
    return traffic;
  }
}
