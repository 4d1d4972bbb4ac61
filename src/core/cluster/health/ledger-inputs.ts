/**
 * Defines the compact form in which the leader logs the inputs of its HealthLedger, so that a verdict can be replayed
 * (docs/internals/slow-nodes.md). The module is pure.
 */
import type { NodeId } from '../../../base/ids.js';
import type { RoundContext } from './health-ledger.js';
import type { HealthReport } from './health-messages.js';

/** The message of the log lines whose field `input` is a LedgerInput in JSON. */
export const LEDGER_INPUT_MESSAGE = 'the health ledger has an input';

type EncodedReport = readonly [
  lagMs: number,
  controlLagMs: number,
  cpuMs: number,
  flushMs: number | null,
  hasRequests: boolean,
  ...links: (readonly [nodeId: NodeId, minMs: number, maxMs: number, isUnpadded?: 0 | 1])[],
];

/** `machines` omits the nodes that are a machine of their own. */
type EncodedRound = readonly [members: readonly NodeId[], resyncing: NodeId[], machines: Record<string, string>];

export type LedgerInput =
  | readonly [type: 'elected']
  | readonly [type: 'report', nodeId: NodeId, incarnation: number, report: EncodedReport]
  | readonly [type: 'removed', nodeId: NodeId, incarnation: number, cause: 'flapping' | 'link']
  | readonly [type: 'readmitted', nodeId: string]
  | readonly [type: 'round', context: EncodedRound];

const rounded = (ms: number): number => Math.round(10 * ms) / 10;

export function encodeReport({ lagMs, controlLagMs, cpuMs, flushMs, hasRequests, links }: HealthReport): EncodedReport {
  const flush = flushMs === undefined ? null : rounded(flushMs);
  const roundTrips = links.map(
    ({ nodeId, minMs, maxMs, isUnpadded }) =>
      [nodeId, rounded(minMs), rounded(maxMs), isUnpadded === true ? 1 : 0] as const,
  );
  return [rounded(lagMs), rounded(controlLagMs), rounded(cpuMs), flush, hasRequests, ...roundTrips];
}

export function decodeReport(encoded: EncodedReport): HealthReport {
  const [lagMs, controlLagMs, cpuMs, flushMs, hasRequests, ...roundTrips] = encoded;
  const links = roundTrips.map(([nodeId, minMs, maxMs, flag]) => ({ nodeId, minMs, maxMs, isUnpadded: flag === 1 }));
  return { lagMs, controlLagMs, cpuMs, flushMs: flushMs ?? undefined, hasRequests, links };
}

export function encodeRound({ members, resyncing, machineOf }: RoundContext): EncodedRound {
  const workers = members.filter((nodeId) => machineOf(nodeId) !== nodeId);
  return [members, [...resyncing], Object.fromEntries(workers.map((nodeId) => [nodeId, machineOf(nodeId)]))];
}

export function decodeRound([members, resyncing, machines]: EncodedRound): RoundContext {
  return { members, resyncing: new Set(resyncing), machineOf: (nodeId) => machines[nodeId] ?? nodeId };
}
