/**
 * Asks the other members of a group whether this node still leads there, for reads that rest on more than a clock. The clock of a
 * machine that was paused as a whole stands still with it: its lease looks good when it has long run out, and others lead.
 *
 * **I13** A read is answered when every other member has said, asked after the value was taken, that it knows no later epoch than the one
 * in which this node leads. Another primary serves only after all members of a later epoch have promised it, and one of them at least
 * was a member of this one; so none had served when the value was taken.
 *
 * The question is that for the shards of a stripe that there is not, which every release answers with its epoch. One question a turn for all
 * reads of that turn. What gets no answer is asked again, and comes to nothing with the next change of the group.
 */
import type { NodeId } from '../../base/ids.js';
import { sameMember, type Group, type GroupMember } from '../../cluster/map/cluster-map.js';
import type { DataMessage, ShardReply } from '../../replication/messages.js';
import type { Scheduler } from '../runtime/scheduler.js';

export interface ReadConfirmationDeps {
  readonly self: GroupMember;
  readonly k: number;
  readonly scheduler: Scheduler;
  send(to: NodeId, message: DataMessage): void;
}

/** Told whether the read may be answered; if not, it is to be decided anew. */
type OnKnown = (isConfirmed: boolean) => void;

interface Round {
  readonly askedAtMs: number;
  readonly reads: readonly OnKnown[];
  /** Who has not answered yet. */
  missing: readonly GroupMember[];
}

/** Numbers of stripes are far below. */
const NO_STRIPE = 2 ** 31 - 1;
/** Those of other questions count up from 1. */
const FIRST_REQUEST_ID = 2 ** 40;
/** An answer takes a millisecond; a connection that broke takes it along. */
const ASK_AGAIN_MS = 50;

export class ReadConfirmation {
  private readonly deps: ReadConfirmationDeps;
  private group: Group;
  private others: readonly GroupMember[];
  private waiting: OnKnown[] = [];
  private readonly rounds = new Map<number, Round>();
  private nextRequestId = FIRST_REQUEST_ID;
  private isLooking = false;

  constructor(group: Group, deps: ReadConfirmationDeps) {
    this.deps = deps;
    this.group = group;
    this.others = this.othersIn(group);
  }

  /** What was asked in an earlier epoch says nothing any more. */
  onMap(group: Group): void {
    const isSame = group.epoch === this.group.epoch;
    this.group = group;
    this.others = this.othersIn(group);
    if (!isSame) this.stop();
  }

  /** To be called in the turn in which the value was taken, or later. */
  confirm(onKnown: OnKnown): void {
    this.waiting.push(onKnown);
    if (this.waiting.length === 1) this.deps.scheduler.nextIteration(() => this.ask(this.waiting.splice(0)));
  }

  /** Whether it was an answer to a question of this kind. */
  onReply(from: GroupMember, { requestId, epoch }: ShardReply): boolean {
    if (requestId < FIRST_REQUEST_ID) return false;
    const round = this.rounds.get(requestId);
    if (round === undefined) return true;
    if (epoch === this.group.epoch) round.missing = round.missing.filter((member) => !sameMember(member, from));
    if (epoch === this.group.epoch && round.missing.length > 0) return true;
    this.rounds.delete(requestId);
    for (const onKnown of round.reads) onKnown(epoch === this.group.epoch);
    return true;
  }

  /** Nothing of what has been asked will be confirmed. */
  stop(): void {
    const reads = [...this.rounds.values()].flatMap((round) => round.reads);
    this.rounds.clear();
    for (const onKnown of reads) onKnown(false);
  }

  private ask(reads: readonly OnKnown[]): void {
    const { scheduler } = this.deps;
    if (reads.length === 0) return;
    if (this.others.length === 0) return reads.forEach((onKnown) => onKnown(true));
    const requestId = this.nextRequestId++;
    this.rounds.set(requestId, { askedAtMs: scheduler.nowMs(), reads, missing: this.others });
    const question = { type: 'shard-request', group: this.group.id, requestId, stripe: NO_STRIPE } as const;
    for (const { nodeId } of this.others) this.deps.send(nodeId, question);
    this.lookLater();
  }

  private lookLater(): void {
    if (this.isLooking) return;
    this.isLooking = true;
    this.deps.scheduler.after(ASK_AGAIN_MS, () => {
      this.isLooking = false;
      const sinceMs = this.deps.scheduler.nowMs() - ASK_AGAIN_MS;
      for (const [requestId, { askedAtMs, reads }] of [...this.rounds]) {
        if (askedAtMs > sinceMs) continue;
        this.rounds.delete(requestId);
        this.ask(reads);
      }
      if (this.rounds.size > 0) this.lookLater();
    });
  }

  /** The members of whatever this node leads here: the holders of parity, since it leads what it holds or what nobody else does. */
  private othersIn({ holders, inSync }: Group): readonly GroupMember[] {
    const { self, k } = this.deps;
    return inSync.filter((member) => !sameMember(member, self) && holders.indexOf(member.nodeId) >= k);
  }
}
