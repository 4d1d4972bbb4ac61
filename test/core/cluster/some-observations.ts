/**
 * Test fixtures for the observations of a Raft leader of n nodes. By default all nodes are healthy and have spare
 * capacity.
 */
import type { NodeId } from '../../../src/base/ids.js';
import { DEFAULT_ECC_TIMINGS, withDrift } from '../../../src/core/cluster/leases/ecc-timings.js';
import { EMPTY_REPORT, type DataReport, type Heartbeat } from '../../../src/core/cluster/leases/heartbeat.js';
import type { ClusterMap, GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { MapCommand } from '../../../src/core/cluster/map/map-commands.js';
import { planMapChanges } from '../../../src/core/cluster/map/map-planner.js';
import type { NodeObservation, Observations } from '../../../src/core/cluster/map/observations.js';
import { usableBytesWith } from '../../../src/core/replication/memory/memory-reserve.js';
import { incarnationOf } from './some-maps.js';

export const NOW = 100_000;
export const TIMINGS = DEFAULT_ECC_TIMINGS;

export function heartbeatOf(
  member: GroupMember,
  report: Partial<DataReport & Pick<Heartbeat, 'zone'>> = {},
  sequence = 1,
  answeredIn = 0,
): Heartbeat {
  return { ...EMPTY_REPORT, zone: '', ...report, ...member, sequence, answeredIn };
}

interface NodeChange {
  /** The incarnation that sends heartbeats, from 1, or 0 if the node has never sent one. */
  readonly incarnation?: number;
  readonly heardMsAgo?: number;
  readonly joinedMsAgo?: number;
  readonly report?: Partial<DataReport & Pick<Heartbeat, 'zone'>>;
  /** Whether the leader counts an unexpired lease of its first incarnation. */
  readonly leased?: boolean;
}

/** The first change that is due. */
export function planMapChange(...args: Parameters<typeof planMapChanges>): MapCommand | undefined {
  return planMapChanges(...args)[0];
}

/** Takes the deviations by node number. All epochs are old, and the leader has led for a long time. */
export function observe(
  map: ClusterMap,
  count: number,
  changes: Readonly<Record<number, NodeChange>> = {},
  changed: Partial<Observations> = {},
): Observations {
  const observed = new Map<NodeId, NodeObservation>();
  const leases: Observations['leases'][number][] = [];
  for (let number = 1; number <= count; number++) {
    const {
      incarnation = 1,
      heardMsAgo = 50,
      joinedMsAgo = 60_000,
      report = {},
      leased = true,
    } = changes[number] ?? {};
    const member = incarnationOf(number, Math.max(1, incarnation));
    if (leased)
      leases.push({
        member: incarnationOf(number),
        endMs: NOW + withDrift(TIMINGS, TIMINGS.leaseMs) - 50,
        earlierExpiriesMs: new Map(),
      });
    if (incarnation === 0) continue;
    observed.set(member.nodeId, {
      incarnation: member.incarnation,
      heartbeat: heartbeatOf(member, { mostPlaces: 10, ...report }),
      sinceMs: NOW - joinedMsAgo,
      lastHeardMs: NOW - heardMsAgo,
      silenceLimitMs: TIMINGS.heartbeatTimeoutMs,
    });
  }
  return {
    nowMs: NOW,
    leaderSinceMs: NOW - 60_000,
    awakeSinceMs: -Infinity,
    draining: new Set(),
    movesBlockedUntilMs: new Map(),
    firstSilenceLimitMs: TIMINGS.heartbeatTimeoutMs,
    nodes: observed,
    epochsSinceMs: map.groups.map(() => NOW - 60_000),
    mapIndex: 0,
    leases,
    overdue: [],
    handOverRequest: undefined,
    timings: TIMINGS,
    code: { k: 3, m: 2 },
    members: [],
    groupsPerNode: 1,
    usableBytes: usableBytesWith(),
    replaceAfterMs: 0,
    restarts: map.restarts,
    removing: new Set<NodeId>(),
    excluded: new Map(),
    lossPolicy: 'wait',
    acceptedLosses: [],
    acknowledgedLosses: [],
    ...changed,
  };
}

/** A report that so many Appends to each of these nodes have been unacknowledged for too long. */
export function waitingFor(...numbers: number[]): Partial<DataReport> {
  const ageMs = TIMINGS.linkTimeoutMs + 1;
  return { unacknowledged: numbers.map((number) => ({ nodeId: incarnationOf(number).nodeId, ageMs })) };
}
