/**
 * Runs both ends of a node's resync streams as background jobs (I143). A primary cuts segments only in steps of the
 * first job. A learner must install a segment when it arrives, because the log continues behind it. Its job therefore
 * sends the acknowledgements, and is charged for each installation then, so the senders' windows pass its pace on.
 * The same holds for the Appends of a backlog, for whose replies no commit waits.
 */
import { Fifo } from '../../base/fifo.js';
import type { NodeId } from '../../base/ids.js';
import { type JobHandle, type JobProgress, type JobState, MAX_REMOTE_MS } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { AppendReply, DataMessage, TransferAck } from '../../core/replication/messages.js';
import type { Replica } from '../../core/replication/replica.js';
import type { TransferPace } from '../../core/replication/resync/transfer-pace.js';
import type { DataLinks } from './ports.js';

export interface ResyncJobsDeps {
  readonly scheduler: Scheduler;
  readonly pace: TransferPace;
  readonly links: Pick<DataLinks, 'send'>;
  replicas(): readonly Pick<Replica, 'transfers' | 'isInSync'>[];
  /** Steps the groups that have learners, until the pace's step is used. */
  stepGroups(): void;
}

interface HeldAck {
  readonly to: NodeId;
  readonly message: TransferAck | AppendReply;
  readonly serial: number;
  costMs: number;
}

export class ResyncJobs {
  private readonly deps: ResyncJobsDeps;
  private readonly sender: JobHandle;
  private readonly receiver: JobHandle;
  /** The senders' windows bound their number. */
  private readonly acks = new Fifo<HeldAck>();
  /** The last join whose promotion has been charged, by group. */
  private readonly chargedJoins = new Map<number, number>();
  private newestAck: HeldAck | undefined;
  private isReplaying = false;
  private serial = 0;
  /** By partition, the serial up to which held replies are obsolete, because a newer one has overtaken them. */
  private readonly overtaken = new Map<string, number>();

  constructor(deps: ResyncJobsDeps) {
    const { background } = deps.scheduler;
    this.deps = deps;
    this.sender = background.add({ name: 'resync-send', step: () => this.cut(), progress: () => this.sentBytes });
    this.receiver = background.add({
      name: 'resync-receive',
      step: () => this.acknowledge(),
      progress: () => this.groupsInSync,
    });
    deps.pace.onStepDue = () => this.sender.wake();
  }

  /** Sends any message of a group. */
  send(to: NodeId, message: DataMessage): void {
    const { links, pace } = this.deps;
    if (message.type === 'append-reply' && !this.isReplaying) {
      if (message.joinIndex > 0 && this.acks.length > 0) this.overtaken.set(nameOf(message), this.serial);
      links.send(to, message);
    } else if (message.type === 'transfer-taken' || message.type === 'append-reply') {
      this.acks.push((this.newestAck = { to, message, serial: ++this.serial, costMs: 0 }));
      this.receiver.wake();
    } else if (message.type === 'transfer-segment' && !pace.isInStep) {
      // It has waited for a commit.
      this.sender.chargeElapsed(this.timed(() => links.send(to, message)));
    } else links.send(to, message);
  }

  /** Runs `handle`, which handles a message for which `isForLearner` holds. */
  receive({ type }: Pick<DataMessage, 'type'>, handle: () => void): void {
    const before = this.newestAck;
    this.isReplaying = type === 'append';
    const costMs = this.timed(handle);
    this.isReplaying = false;
    if (this.newestAck !== undefined && this.newestAck !== before) this.newestAck.costMs = costMs;
    else this.receiver.chargeElapsed(costMs);
  }

  /** Lets a group cut a segment that may be dropped before the next step. Its rebuild has waited for a step instead. */
  cutRebuilt(stepGroup: () => void): void {
    this.sender.chargeElapsed(this.timed(() => this.deps.pace.step(stepGroup)));
  }

  /** Streams end with a change of the map, after which the jobs report that they are idle. */
  onMap(): void {
    this.sender.wake();
    this.receiver.wake();
  }

  stop(): void {
    this.sender.end();
    this.receiver.end();
  }

  private cut(): JobState {
    if (this.deps.pace.step(() => this.deps.stepGroups())) return 'busy';
    return this.deps.replicas().some((replica) => replica.transfers().length > 0) ? 'throttled' : 'idle';
  }

  private acknowledge(): JobState {
    const ack = this.acks.shift();
    if (ack !== undefined) {
      const { to, message, serial } = ack;
      const isObsolete = message.type === 'append-reply' && serial <= (this.overtaken.get(nameOf(message)) ?? 0);
      // Its Append was the clients' work, or has waited long enough for a probe.
      if (isObsolete) return 'busy';
      this.deps.links.send(to, message);
      this.receiver.charge(ack.costMs + this.takePromotionMs(message));
    }
    if (this.acks.length > 0) return 'busy';
    this.overtaken.clear();
    return this.deps.replicas().every(({ isInSync }) => isInSync) ? 'idle' : 'throttled';
  }

  /** A verification leads to a promotion. After a short absence, all groups would otherwise be handed over at once. */
  private takePromotionMs(message: HeldAck['message']): number {
    const { group, joinIndex } = message;
    if (message.type !== 'transfer-taken' || message.number > 0 || this.chargedJoins.get(group) === joinIndex) return 0;
    this.chargedJoins.set(group, joinIndex);
    return MAX_REMOTE_MS;
  }

  private get sentBytes(): JobProgress {
    const streams = this.deps.replicas().flatMap((replica) => replica.transfers());
    return {
      done: streams.reduce((sum, { doneBytes }) => sum + doneBytes, 0),
      total: streams.reduce((sum, { totalBytes }) => sum + totalBytes, 0),
    };
  }

  private get groupsInSync(): JobProgress {
    const replicas = this.deps.replicas();
    return { done: replicas.filter(({ isInSync }) => isInSync).length, total: replicas.length };
  }

  private timed(work: () => void): number {
    const startMs = this.deps.scheduler.nowMs();
    work();
    return this.deps.scheduler.nowMs() - startMs;
  }
}

function nameOf({ group, position }: AppendReply): string {
  return `${group}/${position}`;
}

/** Returns whether a message lets a learner catch up. Entries that are not committed yet are the clients' work. */
export function isForLearner(message: DataMessage): boolean {
  const { type } = message;
  if (type === 'append')
    return message.joinIndex > 0 && (message.entries.at(-1)?.index ?? Infinity) <= message.commitIndex;
  return (
    type.startsWith('transfer-') && type !== 'transfer-taken' && type !== 'transfer-kept' && type !== 'transfer-offer'
  );
}
