/** Builds the health reports of five nodes. */
import type { NodeId } from '../../../../src/base/ids.js';
import type { HealthReport, RoundTrips } from '../../../../src/core/cluster/health/health-messages.js';
import { probedPeers } from '../../../../src/core/cluster/health/probes.js';

export const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'] as NodeId[];
export const N1 = NODES[0]!;

export type Symptoms = Partial<HealthReport & Omit<RoundTrips, 'nodeId'>>;

/** Returns the reports of a round in which n1 has the first symptoms, and all nodes the second. */
export function reportsOf(first: Symptoms = {}, all: Symptoms = {}): Map<NodeId, HealthReport> {
  const usual = { lagMs: 1, cpuMs: 100, flushMs: 1, controlLagMs: 1, hasRequests: false, minMs: 1, maxMs: 2, ...all };
  const symptomsOf = (...ends: NodeId[]): typeof usual => (ends.includes(N1) ? { ...usual, ...first } : usual);
  return new Map(
    NODES.map((from) => {
      const links = probedPeers(from, NODES, String).map((nodeId) => ({ ...symptomsOf(from, nodeId), nodeId }));
      return [from, { ...symptomsOf(from), links }];
    }),
  );
}
