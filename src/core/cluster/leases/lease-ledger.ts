/**
 * This module is the Raft leader's side of leases (docs/internals/replication.md, I4 b and c). It decides for each
 * heartbeat whether to grant a lease, tracks until when each incarnation may hold one, and asks primaries to relinquish
 * groups. The ledger starts empty in every term. It does not contain an earlier leader's leases, which is why
 * map-planner.ts observes a quiet period (I4 d).
 *
 * A lease covers all groups except those that it lists (I4 f): a group with too few members to continue, and a group
 * that the node has not relinquished one lease duration after being asked to. The node then gets no lease for that
 * group until the group has a new epoch, and its leases for other groups continue.
 */
import type { NodeId } from '../../../base/ids.js';
import { type ClusterMap, type Group, type GroupMember, groupOf, kOf, sameMember } from '../map/cluster-map.js';
import { withDrift, type EccTimings } from './ecc-timings.js';
import type { Heartbeat, HeartbeatReply } from './heartbeat.js';

/** A request that `member` stop serving as a primary of `group` in `epoch`. */
export interface ReleaseRequest {
  readonly member: GroupMember;
  readonly group: number;
  readonly epoch: number;
}

export interface Lease {
  readonly member: GroupMember;
  /**
   * The end of the lease on the leader's clock, including drift. After it, the node serves nothing under any lease of
   * this leader.
   */
  readonly endMs: number;
  /** For each group that the latest lease excluded, the end of the last lease that covered it. */
  readonly earlierExpiriesMs: ReadonlyMap<number, number>;
}

/** Returns when the member's right to serve the group expires. */
export function leaseEndMs({ endMs, earlierExpiriesMs }: Lease, group: number): number {
  return earlierExpiriesMs.get(group) ?? endMs;
}

/** What the leader knows when it answers a heartbeat. */
export interface LeaseContext {
  readonly nowMs: number;
  /** Latest T such that a quorum has acknowledged a message sent at or after T. */
  readonly quorumContactMs: number;
  /** The Raft index of the leader's last log entry, committed or not. */
  readonly lastLogIndex: number;
  /** Nodes that have been heard from within heartbeatTimeoutMs, the sender included. */
  readonly aliveNodes: ReadonlySet<NodeId>;
  readonly map: ClusterMap;
  /**
   * The groups in which the sender holds a shard position or is taking one over. It serves as soon as it has the
   * position.
   */
  readonly held: readonly Group[];
}

interface PendingRelease {
  readonly request: ReleaseRequest;
  readonly sinceMs: number;
  /** Whether leases are withheld for the group. It stays set until the group has a new epoch. */
  readonly overdue: boolean;
}

/** The lease fields of a heartbeat reply. */
export type LeaseAnswer = Omit<
  HeartbeatReply,
  'term' | 'troubles' | 'handOver' | 'leaveRefused' | 'unreachable' | 'awaitingRoom'
>;

export class LeaseLedger {
  private readonly timings: EccTimings;
  /** The active leases, and those that have expired since the last heartbeat. */
  private running: readonly Lease[] = [];
  private pending: readonly PendingRelease[] = [];

  constructor(timings: EccTimings) {
    this.timings = timings;
  }

  /** Returns the leases that may be in force at `nowMs`. */
  leases(nowMs: number): readonly Lease[] {
    return this.running.filter(({ endMs }) => endMs > nowMs);
  }

  /** The requests that were not obeyed in time. These members get no lease for the group until it has a new epoch. */
  get overdue(): readonly ReleaseRequest[] {
    return this.pending.filter(({ overdue }) => overdue).map(({ request }) => request);
  }

  /**
   * Sets which members must relinquish which groups, according to the newest plan. Requests that are no longer made are
   * dropped unless they are overdue. Requests for an epoch other than the map's are settled.
   */
  ask(requests: readonly ReleaseRequest[], map: ClusterMap, nowMs: number): void {
    const isOpen = ({ group, epoch }: ReleaseRequest): boolean => groupOf(map, group)?.epoch === epoch;
    const kept = this.pending.filter(
      ({ request, overdue }) => isOpen(request) && (overdue || requests.some((other) => sameRequest(request, other))),
    );
    const isKept = (request: ReleaseRequest): boolean => kept.some((known) => sameRequest(known.request, request));
    const added = requests
      .filter((request) => isOpen(request) && !isKept(request))
      .map((request): PendingRelease => ({ request, sinceMs: nowMs, overdue: false }));
    this.pending = [...kept, ...added];
  }

  /** Returns the reply to a heartbeat, and records any lease that it grants. */
  answer(heartbeat: Heartbeat, context: LeaseContext): LeaseAnswer {
    const senderRequests = this.refreshPending(heartbeat, context.nowMs);
    const { incarnation, sequence } = heartbeat;
    const letGo = senderRequests.map(({ request: { group, epoch } }) => ({ group, epoch }));
    const reply = { incarnation, sequence, mapIndex: context.lastLogIndex, letGo };
    const overdue = senderRequests.flatMap((pending) => (pending.overdue ? [pending.request.group] : []));
    const exceptGroups = exceptionsFor(context, overdue);
    const isContactStale = context.nowMs - context.quorumContactMs >= this.timings.minElectionTimeoutMs;
    if (isContactStale || exceptGroups === undefined) return { ...reply, exceptGroups: [], leaseMs: 0 };
    this.enter(heartbeat, context.nowMs, exceptGroups);
    return { ...reply, exceptGroups, leaseMs: this.timings.leaseMs };
  }

  /** Marks the requests that the sender has not obeyed in time as overdue, and returns all requests to that sender. */
  private refreshPending(heartbeat: Heartbeat, nowMs: number): readonly PendingRelease[] {
    const hasRelinquished = ({ group, epoch }: ReleaseRequest): boolean =>
      heartbeat.letGo.some((given) => given.group === group && given.epoch === epoch);
    this.pending = this.pending.map((pending) => {
      if (pending.overdue || !sameMember(pending.request.member, heartbeat) || hasRelinquished(pending.request))
        return pending;
      return { ...pending, overdue: nowMs - pending.sinceMs >= this.timings.leaseMs };
    });
    return this.pending.filter(({ request }) => sameMember(request.member, heartbeat));
  }

  private enter({ nodeId, incarnation }: Heartbeat, nowMs: number, exceptGroups: readonly number[]): void {
    const member = { nodeId, incarnation };
    const running = this.leases(nowMs);
    const before = running.find((lease) => sameMember(lease.member, member));
    const earlierExpiriesMs = new Map(exceptGroups.map((group) => [group, before ? leaseEndMs(before, group) : 0]));
    // The clock does not go back, so the newest lease ends last.
    const endMs = nowMs + withDrift(this.timings, this.timings.leaseMs);
    this.running = [...running.filter((lease) => lease !== before), { member, endMs, earlierExpiriesMs }];
  }
}

/**
 * Returns the groups that a lease for the sender would exclude (I4(b) and (f)). Returns undefined if it would cover no
 * group, because a node that holds nothing needs no lease.
 * @param overdue The groups that the sender has not relinquished in time.
 */
function exceptionsFor({ aliveNodes, held }: LeaseContext, overdue: readonly number[]): readonly number[] | undefined {
  const alive = (holders: readonly NodeId[]): number => holders.filter((holder) => aliveNodes.has(holder)).length;
  const isExcluded = (group: Group): boolean => alive(group.holders) < kOf(group) || overdue.includes(group.id);
  if (held.every(isExcluded)) return undefined;
  const omissions = held.filter(isExcluded).map(({ id }) => id);
  return [...new Set([...omissions, ...overdue])].sort((a, b) => a - b);
}

function sameRequest(a: ReleaseRequest, b: ReleaseRequest): boolean {
  return a.group === b.group && a.epoch === b.epoch && sameMember(a.member, b.member);
}
