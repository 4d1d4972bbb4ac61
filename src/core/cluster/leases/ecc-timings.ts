/**
 * This module defines the timings of the control plane of ecc mode (docs/internals/replication.md), and the relations
 * between them that keep leases safe.
 */
import { DcacheError } from '../../../base/errors.js';

export interface EccTimings {
  /** The interval between a node's heartbeats. */
  readonly heartbeatMs: number;
  /** The duration of a lease, measured on the node's clock from when its heartbeat was sent. */
  readonly leaseMs: number;
  /** The maximum amount by which one clock may run slower than another. */
  readonly driftPercent: number;
  /** The silence after which a node is removed. It must exceed a lease plus drift. */
  readonly heartbeatTimeoutMs: number;
  /**
   * The time after which a link with an unacknowledged Append counts as broken. It must exceed heartbeatTimeoutMs, so
   * that a dead node is not mistaken for a bad link.
   */
  readonly linkTimeoutMs: number;
  /**
   * The time after a leader's quorum contact within which no other leader can be elected: the Raft tick times
   * electionTicks.
   */
  readonly minElectionTimeoutMs: number;
}

export const DEFAULT_ECC_TIMINGS: EccTimings = {
  heartbeatMs: 100,
  leaseMs: 500,
  driftPercent: 10,
  heartbeatTimeoutMs: 700,
  linkTimeoutMs: 1_500,
  minElectionTimeoutMs: 300,
};

/** Returns the longest time that `durationMs` on one clock can take on another. */
export function withDrift(timings: EccTimings, durationMs: number): number {
  return (durationMs * (100 + timings.driftPercent)) / 100;
}

/** Returns how long a new leader removes no primary, because it does not know its predecessor's leases (I4(d)). */
export function quietAfterElectionMs(timings: EccTimings): number {
  return withDrift(timings, timings.minElectionTimeoutMs + timings.leaseMs);
}

/** I38: a node gives up on its own disk before its peers can take its missing acknowledgements for a broken link. */
export function overdueFlushMs({ linkTimeoutMs }: EccTimings): number {
  return (linkTimeoutMs * 2) / 3;
}

/** Returns a CONFIG_INVALID error if the timings are inconsistent, otherwise undefined. */
export function checkEccTimings(timings: EccTimings): DcacheError | undefined {
  const reason = validationError(timings);
  return reason === undefined ? undefined : new DcacheError('CONFIG_INVALID', reason);
}

function validationError(timings: EccTimings): string | undefined {
  const { heartbeatMs, leaseMs, driftPercent, heartbeatTimeoutMs, linkTimeoutMs, minElectionTimeoutMs } = timings;
  for (const [name, value] of Object.entries(timings) as [string, number][]) {
    if (!Number.isSafeInteger(value) || value < 0) return `${name} (${value}) must be a non-negative integer`;
  }
  if (heartbeatMs < 1) return `heartbeatMs (${heartbeatMs}) must be at least 1`;
  if (driftPercent > 50) return `driftPercent (${driftPercent}) must be at most 50`;
  if (leaseMs < 3 * heartbeatMs) {
    return `leaseMs (${leaseMs}) must be at least three heartbeats (${3 * heartbeatMs} ms)`;
  }
  if (minElectionTimeoutMs < 2 * heartbeatMs) {
    return `the minimum election timeout (${minElectionTimeoutMs} ms) must be at least two heartbeats (${2 * heartbeatMs} ms)`;
  }
  if (heartbeatTimeoutMs <= withDrift(timings, leaseMs)) {
    return `heartbeatTimeoutMs (${heartbeatTimeoutMs}) must be above leaseMs with drift (${withDrift(timings, leaseMs)} ms)`;
  }
  if (linkTimeoutMs <= heartbeatTimeoutMs) {
    return `linkTimeoutMs (${linkTimeoutMs}) must be above heartbeatTimeoutMs (${heartbeatTimeoutMs})`;
  }
  return undefined;
}
