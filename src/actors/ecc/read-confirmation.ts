/**
 * Asks the other members of a group whether this node is still primary, for reads that must not depend on a clock
 * alone. When a hypervisor pauses a machine with all its clocks, its lease looks valid long after it has expired and
 * another node has taken over.
 *
 * **I13** A read is answered once every other member, asked after the value was read, has replied that it knows no
 * epoch later than the one in which this node is primary. Another primary serves only after all members of a later
 * epoch have promised that epoch, and at least one of them was a member of this one. No other primary had therefore
 * served when the value was read.
 *
 * The query is a shard request for a nonexistent stripe, which a holder answers with its epoch. All reads of one
 * event-loop iteration share one query. An unanswered query is repeated, and fails with the next change of the group.
 */
import type { NodeId } from '../../base/ids.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { sameMember, type Group, type GroupMember } from '../../core/cluster/map/cluster-map.js';
import type { DataMessage, ShardReply } from '../../core/replication/messages.js';

export interface ReadConfirmationDeps {
  readonly self: GroupMember;
  readonly k: number;
  readonly scheduler: Scheduler;
  send(to: NodeId, message: DataMessage): void;
}

/** Receives whether the read may be answered. If not, it must be executed again. */
type OnConfirmation = (isConfirmed: boolean) => void;

interface Round {
  readonly askedAtMs: number;
  readonly reads: readonly OnConfirmation[];
  /** The members that have not replied yet. */
  missing: readonly GroupMember[];
}

/** A number far above that of any real stripe. */
const NO_STRIPE = 2 ** 31 - 1;
/** The first id of a confirmation request. The ids of other requests count up from 1. */
const FIRST_REQUEST_ID = 2 ** 40;
/** The retry interval. A reply takes about a millisecond, but is lost if the connection breaks. */
const RETRY_MS = 50;

export class ReadConfirmation {
  private readonly deps: ReadConfirmationDeps;
  private group: Group;
  private others: readonly GroupMember[];
  private waiting: OnConfirmation[] = [];
  private readonly rounds = new Map<number, Round>();
  private nextRequestId = FIRST_REQUEST_ID;
  private isCheckScheduled = false;

  constructor(group: Group, deps: ReadConfirmationDeps) {
    this.deps = deps;
    this.group = group;
    this.others = this.othersIn(group);
  }

  /** Takes a new map, and fails the queries of an earlier epoch. */
  onMap(group: Group): void {
    const isSame = group.epoch === this.group.epoch;
    this.group = group;
    this.others = this.othersIn(group);
    if (!isSame) this.stop();
  }

  /** Requests a confirmation. Call it in the event-loop iteration in which the value was read, or later. */
  confirm(onResult: OnConfirmation): void {
    this.waiting.push(onResult);
    if (this.waiting.length === 1) this.deps.scheduler.nextIteration(() => this.ask(this.waiting.splice(0)));
  }

  /** Handles a shard reply, and returns whether it answered a confirmation request. */
  onReply(from: GroupMember, { requestId, epoch }: ShardReply): boolean {
    if (requestId < FIRST_REQUEST_ID) return false;
    const round = this.rounds.get(requestId);
    if (round === undefined) return true;
    if (epoch === this.group.epoch) round.missing = round.missing.filter((member) => !sameMember(member, from));
    if (epoch === this.group.epoch && round.missing.length > 0) return true;
    this.rounds.delete(requestId);
    for (const onResult of round.reads) onResult(epoch === this.group.epoch);
    return true;
  }

  /** Fails all outstanding confirmations. */
  stop(): void {
    const reads = [...this.rounds.values()].flatMap((round) => round.reads);
    this.rounds.clear();
    for (const onResult of reads) onResult(false);
  }

  private ask(reads: readonly OnConfirmation[]): void {
    const { scheduler } = this.deps;
    if (reads.length === 0) return;
    if (this.others.length === 0) return reads.forEach((onResult) => onResult(true));
    const requestId = this.nextRequestId++;
    this.rounds.set(requestId, { askedAtMs: scheduler.nowMs(), reads, missing: this.others });
    const confirmation = { type: 'shard-request', group: this.group.id, requestId, stripe: NO_STRIPE } as const;
    for (const { nodeId } of this.others) this.deps.send(nodeId, confirmation);
    this.checkLater();
  }

  private checkLater(): void {
    if (this.isCheckScheduled) return;
    this.isCheckScheduled = true;
    this.deps.scheduler.after(RETRY_MS, () => {
      this.isCheckScheduled = false;
      const sinceMs = this.deps.scheduler.nowMs() - RETRY_MS;
      for (const [requestId, { askedAtMs, reads }] of [...this.rounds]) {
        if (askedAtMs > sinceMs) continue;
        this.rounds.delete(requestId);
        this.ask(reads);
      }
      if (this.rounds.size > 0) this.checkLater();
    });
  }

  /**
   * Returns the other members of the partitions for which this node is primary. They are the parity holders, because a
   * node is primary only for its own position or for one whose holder is out of sync.
   */
  private othersIn({ holders, inSync }: Group): readonly GroupMember[] {
    const { self, k } = this.deps;
    return inSync.filter((member) => !sameMember(member, self) && holders.indexOf(member.nodeId) >= k);
  }
}
