/**
 * Asks the other nodes of a group for what they have of a stripe, and collects the answers until somebody is content with them. One for
 * each group; whoever asks gives the view that the answers are to be added to.
 *
 * Learners are asked last: the promise never counts on them, but one that came back with its memory may be the only one to have what a
 * damaged segment can be mended with. What they still have may be old, which shows in its checksums.
 */
import type { NodeId } from '../../base/ids.js';
import { sameMember, type GroupMember } from '../../cluster/map/cluster-map.js';
import type { DataMessage, ShardReply } from '../../replication/messages.js';
import type { NodeMemory } from '../../replication/node-memory.js';
import type { Scheduler } from '../runtime/scheduler.js';
import type { ShardSet } from './shard-set.js';

export interface ShardFetcherDeps {
  readonly group: number;
  /** Of the node: where what is heard counts. */
  readonly memory: Pick<NodeMemory, 'addBuffer'>;
  readonly scheduler: Scheduler;
  send(to: GroupMember['nodeId'], message: DataMessage): void;
}

/** The next are asked after this, if those before them have not answered in vain earlier. */
const REST_MS = 50;
/** A round ends after this: what has been heard may be out of date by then. */
const ROUND_MS = 200;

interface Question {
  readonly view: ShardSet;
  /** Who has answered, and in which epoch. */
  readonly onAnswer: (from: GroupMember, epoch: number) => void;
  /** Something has arrived, or nothing will. */
  wake: () => void;
}

export class ShardFetcher {
  private readonly deps: ShardFetcherDeps;
  private others: readonly GroupMember[] = [];
  private learners: readonly GroupMember[] = [];
  private readonly questions = new Map<number, Question>();
  private nextRequestId = 1;
  private stopped = false;

  constructor(deps: ShardFetcherDeps) {
    this.deps = deps;
  }

  get isStopped(): boolean {
    return this.stopped;
  }

  /** How many others are in sync. */
  get members(): number {
    return this.others.length;
  }

  /** Whether everybody who can be asked now is among these. */
  isAnsweredBy(nodeIds: ReadonlySet<NodeId>): boolean {
    return [...this.others, ...this.learners].every(({ nodeId }) => nodeIds.has(nodeId));
  }

  /** Who else is in sync, data holders first, and who learns. */
  onMembers(others: readonly GroupMember[], learners: readonly GroupMember[]): void {
    this.others = others;
    this.learners = learners;
  }

  onReply(from: GroupMember, reply: ShardReply): void {
    const question = this.questions.get(reply.requestId);
    const isMember = this.others.some((member) => sameMember(member, from));
    if (question === undefined || (!isMember && !this.learners.some((member) => sameMember(member, from)))) return;
    question.view.add(reply, from.nodeId, isMember);
    question.onAnswer(from, reply.epoch);
    question.wake();
  }

  stop(): void {
    this.stopped = true;
    for (const { wake } of this.questions.values()) wake();
  }

  /**
   * One round: asks everybody, and calls `attempt` at once and after every answer until it gives something or the round is over.
   * Resolves with what it gave; undefined: nothing.
   * @param onAnswer told of every answer, before `attempt` is called for it.
   * @param enough so many answers will mostly do: so many are asked first, data holders before others; the other members, and then the learners,
   *   when these have answered in vain, or are slow. Each answer is a shard that has to be sent and taken in.
   */
  async ask<Result>(
    stripe: number,
    view: ShardSet,
    attempt: () => Promise<Result | undefined>,
    onAnswer: (from: GroupMember, epoch: number) => void = () => undefined,
    enough = Infinity,
  ): Promise<Result | undefined> {
    const { group, memory, scheduler } = this.deps;
    const requestId = this.nextRequestId++;
    const startedAtMs = scheduler.nowMs();
    const deadlineMs = startedAtMs + ROUND_MS;
    const waves = [this.others.slice(0, enough), this.others.slice(enough), this.learners].filter(isNotEmpty);
    let askedCount = 0;
    let nextWaveMs = startedAtMs;
    let answers = 0;
    const question: Question = {
      view,
      onAnswer: (from, epoch) => {
        answers++;
        onAnswer(from, epoch);
      },
      wake: () => undefined,
    };
    const askNext = (nowMs: number): void => {
      const wave = waves.shift() ?? [];
      for (const { nodeId } of wave) this.deps.send(nodeId, { type: 'shard-request', group, requestId, stripe });
      askedCount += wave.length;
      nextWaveMs = nowMs + REST_MS;
    };
    this.questions.set(requestId, question);
    // A shard of each other, of this node, and the result: from the question on, since the answers come when they do.
    const bufferBytes = (this.others.length + this.learners.length + 2) * view.shardBytes;
    memory.addBuffer(bufferBytes);
    try {
      askNext(startedAtMs);
      for (;;) {
        view.takeNews();
        const result = await attempt();
        if (result !== undefined) return result;
        const nowMs = scheduler.nowMs();
        const leftMs = deadlineMs - nowMs;
        if (leftMs <= 0 || this.stopped) return undefined;
        if (answers >= askedCount || nowMs >= nextWaveMs) askNext(nowMs);
        const waitMs = waves.length > 0 ? Math.min(leftMs, nextWaveMs - nowMs) : leftMs;
        if (!view.takeNews()) await this.wokenWithin(question, waitMs);
      }
    } finally {
      this.questions.delete(requestId);
      memory.addBuffer(-bufferBytes);
    }
  }

  private wokenWithin(question: Question, timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.deps.scheduler.after(timeoutMs, resolve);
      question.wake = () => {
        cancel();
        resolve();
      };
    });
  }
}

function isNotEmpty(members: readonly GroupMember[]): boolean {
  return members.length > 0;
}
