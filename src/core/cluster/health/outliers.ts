/**
 * Compares each node's measurements of one round with those of the other machines (docs/internals/slow-nodes.md, I91),
 * as Perseus does for drives (Lu et al., FAST 2023). The module is pure.
 */
import type { NodeId } from '../../../base/ids.js';
import type { HealthReport } from './health-messages.js';
import type { NodeLatency, SlowCause } from './node-health.js';

const PEER_FACTOR = 5;
const FLOORS_MS = { roundTrip: 20, jitter: 50, lag: 50, flush: 20 };
/** Work explains a delay of this multiple of its duration, because the machine may be short of CPUs too. */
const EXPLAINED_FACTOR = 4;
/** A node that gets this much CPU time per second, and this share of its peers', is not starved. */
const BUSY_CPU_MS = 300;
const BUSY_PEER_SHARE = 0.8;
/** A busy node with this multiple of its peers' CPU time has more traffic than they do. */
const HOT_PEER_SHARE = 1.25;
const STEADY_FACTOR = 1.5;
/** With longer round trips, a round has too few probes to show whether they vary. */
const MAX_STEADY_MS = 400;
/** A control thread that is later than this may delay every probe of a round, and several times each. */
const CONTROL_STALL_MS = 250;
/** One slow link does not show which end is at fault. */
const MIN_LINKS = 2;

export interface Outlier {
  readonly cause: SlowCause;
  readonly latencyMs: number;
  readonly usualMs: number;
}

export interface Comparison {
  readonly latency: NodeLatency;
  readonly outlier: Outlier | undefined;
  /** Whether enough of the node's links were measured to call it healthy. */
  readonly hasLinks: boolean;
  /** Whether as many have carried a padded probe. */
  readonly hasPaddedLinks: boolean;
}

interface Link {
  readonly ends: readonly NodeId[];
  readonly machines: readonly string[];
  readonly minMs: number;
  readonly maxMs: number;
  readonly controlLagMs: number;
  readonly isUnpadded: boolean;
}

type Reports = ReadonlyMap<NodeId, HealthReport>;
type MachineOf = (nodeId: NodeId) => string;

export function compareNodes(reports: Reports, machineOf: MachineOf): ReadonlyMap<NodeId, Comparison> {
  const links = linksOf(reports, machineOf);
  const otherMachines = new Set([...reports.keys()].map(machineOf)).size - 1;
  const compare = (nodeId: NodeId, report: HealthReport): Comparison => {
    const { lagMs, flushMs } = report;
    const machine = machineOf(nodeId);
    const own = links.filter(({ ends }) => ends.includes(nodeId));
    // The workers of one peer fail together, so their links count as one.
    const byPeer = [...new Map(own.map((link) => [link.machines.find((end) => end !== machine), link])).values()];
    const ofLinks = (field: 'minMs' | 'maxMs') => (): number | undefined =>
      median(links.flatMap((link) => (link.machines.includes(machine) ? [] : link[field])));
    const ofPeers = (measure: (peer: HealthReport) => number | undefined) => (): number | undefined =>
      median([...reports].flatMap(([peer, other]) => (machineOf(peer) === machine ? [] : (measure(other) ?? []))));
    const peerCpuMs = ofPeers((peer) => peer.cpuMs);
    const peerFlushMs = ofPeers((peer) => peer.flushMs);
    // The control threads of the peers are late if CPUs are short everywhere, which explains a delay (I91 e).
    const peerLagMs = ofPeers((peer) => Math.max(peer.lagMs, peer.controlLagMs));

    const jitterMs = byPeer.map(unexplainedJitterMs).sort((a, b) => b - a)[MIN_LINKS - 1];
    const delayMs = byPeer.length < MIN_LINKS ? 0 : median(byPeer.map(unexplainedDelayMs));
    const stall = outlierOf('cpu', lagMs, FLOORS_MS.lag, peerLagMs);
    const network =
      outlierOf('network', delayMs, FLOORS_MS.roundTrip, ofLinks('minMs')) ??
      outlierOf('network', jitterMs, FLOORS_MS.jitter, ofLinks('maxMs'));
    // Distance gives a steady delay, whereas that of a queue varies.
    const isSteady = own.every(({ minMs, maxMs }) => maxMs < Math.min(STEADY_FACTOR * minMs, MAX_STEADY_MS));
    const outlier =
      (stall !== undefined && !isBusy(report, peerCpuMs()) ? stall : undefined) ??
      outlierOf('disk', (flushMs ?? 0) - lagMs, FLOORS_MS.flush, peerFlushMs) ??
      (network !== undefined && (isSteady || !mayFillLinks(report, peerCpuMs())) ? network : undefined);
    const neededLinks = Math.min(MIN_LINKS, otherMachines);
    return {
      latency: { nodeId, roundTripMs: median(byPeer.map(({ minMs }) => minMs)), jitterMs, lagMs, flushMs },
      outlier: otherMachines < MIN_LINKS ? undefined : outlier,
      hasLinks: byPeer.length >= neededLinks,
      hasPaddedLinks: byPeer.filter(({ isUnpadded }) => !isUnpadded).length >= neededLinks,
    };
  };
  return new Map([...reports].map(([nodeId, report]) => [nodeId, compare(nodeId, report)]));
}

function linksOf(reports: Reports, machineOf: MachineOf): readonly Link[] {
  return [...reports].flatMap(([from, report]) =>
    report.links.flatMap(({ nodeId: to, minMs, maxMs, isUnpadded = false }) => {
      const peer = reports.get(to);
      if (peer === undefined) return [];
      const controlLagMs = Math.max(report.controlLagMs, peer.controlLagMs);
      return { ends: [from, to], machines: [machineOf(from), machineOf(to)], minMs, maxMs, controlLagMs, isUnpadded };
    }),
  );
}

/** @param usual Visits all nodes, so it is called only above the floor. */
function outlierOf(
  cause: SlowCause,
  latencyMs: number | undefined,
  floorMs: number,
  usual: () => number | undefined,
): Outlier | undefined {
  if (latencyMs === undefined || latencyMs <= floorMs) return undefined;
  const usualMs = usual() ?? Infinity;
  return latencyMs > PEER_FACTOR * usualMs ? { cause, latencyMs, usualMs } : undefined;
}

/** Returns whether the node's own load explains its event-loop delay (I91 a). */
function isBusy({ lagMs, controlLagMs, cpuMs }: HealthReport, peerCpuMs = 0): boolean {
  // A long step of the main thread does not stop the control thread.
  const hasLongSteps = controlLagMs < lagMs / 2 && (cpuMs - peerCpuMs) * EXPLAINED_FACTOR >= lagMs;
  return hasLongSteps || cpuMs >= Math.max(BUSY_CPU_MS, BUSY_PEER_SHARE * peerCpuMs);
}

/** Returns whether the node's own traffic may explain slow round trips (I91 d). */
function mayFillLinks({ lagMs, cpuMs }: HealthReport, peerCpuMs = 0): boolean {
  return lagMs > FLOORS_MS.lag || cpuMs >= Math.max(BUSY_CPU_MS, HOT_PEER_SHARE * peerCpuMs);
}

/** Returns a link's round-trip time, or 0 if a late control thread explains it (I91 b). */
function unexplainedDelayMs({ minMs, controlLagMs }: Link): number {
  return minMs > controlLagMs * (controlLagMs > CONTROL_STALL_MS ? EXPLAINED_FACTOR : 1) ? minMs : 0;
}

function unexplainedJitterMs({ minMs, maxMs, controlLagMs }: Link): number {
  return maxMs - minMs > EXPLAINED_FACTOR * controlLagMs ? maxMs - minMs : 0;
}

/** Returns the lower median, which more than half of the values reach. */
function median(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[(values.length - 1) >> 1];
}
