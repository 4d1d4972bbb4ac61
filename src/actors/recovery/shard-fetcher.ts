/**
 * Requests a stripe's shards from the other nodes of a group, and collects the replies until the caller has enough.
 * There is one instance per group. The caller supplies the view to which the replies are added.
 *
 * Learners are asked last. The durability guarantee never relies on them, but one that returned with its memory intact
 * may be the only node with the data to repair a damaged segment, or to salvage the group (I61).
 * Their data may be stale, which the checksums reveal.
 */
import type { NodeId } from '../../base/ids.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { sameMember, type GroupMember } from '../../core/cluster/map/cluster-map.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { DataMessage, ShardReply } from '../../core/replication/messages.js';
import type { ShardSet } from './shard-set.js';

export interface ShardFetcherDeps {
  readonly group: number;
  /** The node's memory accounting, which is charged for received shards. */
  readonly memory: Pick<NodeMemory, 'addBuffer'>;
  readonly scheduler: Scheduler;
  send(to: GroupMember['nodeId'], message: DataMessage): void;
}

/** The next wave of nodes is asked after this delay, or sooner if the earlier replies were insufficient. */
const WAVE_DELAY_MS = 50;
/** The duration of a round, after which the received shards may be stale. */
const ROUND_MS = 200;
/**
 * Both times stretch with the latency of replies, by at most this factor. On congested links every round would otherwise
 * ask all nodes and discard their late replies, which congests the links further.
 */
const MAX_TIMEOUT_FACTOR = 8;
/** The number of requests whose start time is remembered beyond their round. */
const TIMED_REQUESTS = 64;

interface ShardFetch {
  readonly view: ShardSet;
  /** Called with the member that replied and its epoch. */
  readonly onAnswer: (from: GroupMember, epoch: number) => void;
  /** Called when a reply has arrived or no more will. */
  wake: () => void;
}

export class ShardFetcher {
  private readonly deps: ShardFetcherDeps;
  private others: readonly GroupMember[] = [];
  private learners: readonly GroupMember[] = [];
  private readonly fetches = new Map<number, ShardFetch>();
  private nextRequestId = 1;
  private readonly startTimesMs = new Map<number, number>();
  /** A moving average of the time until the first reply to a request. */
  private latencyMs = 0;
  private stopped = false;

  constructor(deps: ShardFetcherDeps) {
    this.deps = deps;
  }

  get isStopped(): boolean {
    return this.stopped;
  }

  /** The number of other in-sync members. */
  get members(): number {
    return this.others.length;
  }

  /** Returns whether `nodeIds` includes every node that can be asked now. */
  isAnsweredBy(nodeIds: ReadonlySet<NodeId>): boolean {
    return [...this.others, ...this.learners].every(({ nodeId }) => nodeIds.has(nodeId));
  }

  /** Sets the other in-sync members, data holders first, and the learners. */
  onMembers(others: readonly GroupMember[], learners: readonly GroupMember[]): void {
    this.others = others;
    this.learners = learners;
  }

  onReply(from: GroupMember, reply: ShardReply): void {
    const startedAtMs = this.startTimesMs.get(reply.requestId);
    this.startTimesMs.delete(reply.requestId);
    if (startedAtMs !== undefined) this.latencyMs += (this.deps.scheduler.nowMs() - startedAtMs - this.latencyMs) / 4;
    const fetch = this.fetches.get(reply.requestId);
    const isMember = this.others.some((member) => sameMember(member, from));
    if (fetch === undefined || (!isMember && !this.learners.some((member) => sameMember(member, from)))) return;
    fetch.view.add(reply, from.nodeId, isMember);
    fetch.onAnswer(from, reply.epoch);
    fetch.wake();
  }

  stop(): void {
    this.stopped = true;
    for (const { wake } of this.fetches.values()) wake();
  }

  /**
   * Runs one round of shard requests. It calls `attempt` immediately and after every reply, until that returns a result
   * or the round ends. Resolves with the result, or undefined if there is none.
   * @param onAnswer Called for every reply, before `attempt`.
   * @param firstWaveSize The number of replies that usually suffices. That many nodes are asked first, data holders before
   *   others. The remaining members, and then the learners, are asked if those replies are insufficient or slow. This
   *   saves traffic, since each reply carries a shard.
   */
  async ask<Result>(
    stripe: number,
    view: ShardSet,
    attempt: () => Promise<Result | undefined>,
    onAnswer: (from: GroupMember, epoch: number) => void = () => undefined,
    firstWaveSize = Infinity,
  ): Promise<Result | undefined> {
    const { group, memory, scheduler } = this.deps;
    const requestId = this.nextRequestId++;
    const startedAtMs = scheduler.nowMs();
    this.startTimesMs.set(requestId, startedAtMs).delete(requestId - TIMED_REQUESTS);
    const timeoutFactor = Math.min(MAX_TIMEOUT_FACTOR, Math.max(1, (4 * this.latencyMs) / WAVE_DELAY_MS));
    const deadlineMs = startedAtMs + timeoutFactor * ROUND_MS;
    const waves = [this.others.slice(0, firstWaveSize), this.others.slice(firstWaveSize), this.learners].filter(
      isNotEmpty,
    );
    let requestCount = 0;
    let nextWaveMs = startedAtMs;
    let answers = 0;
    const fetch: ShardFetch = {
      view,
      onAnswer: (from, epoch) => {
        answers++;
        onAnswer(from, epoch);
      },
      wake: () => undefined,
    };
    const sendNextWave = (nowMs: number): void => {
      const wave = waves.shift() ?? [];
      for (const { nodeId } of wave) this.deps.send(nodeId, { type: 'shard-request', group, requestId, stripe });
      requestCount += wave.length;
      nextWaveMs = nowMs + timeoutFactor * WAVE_DELAY_MS;
    };
    this.fetches.set(requestId, fetch);
    // Memory for every shard and the result is reserved with the request, since replies can arrive at any time.
    const bufferBytes = (this.others.length + this.learners.length + 2) * view.shardBytes;
    memory.addBuffer(bufferBytes);
    try {
      sendNextWave(startedAtMs);
      for (;;) {
        view.takeUpdate();
        const result = await attempt();
        if (result !== undefined) return result;
        const nowMs = scheduler.nowMs();
        const isAnswered = waves.length === 0 && answers >= requestCount;
        const leftMs = (isAnswered ? startedAtMs + ROUND_MS : deadlineMs) - nowMs;
        if (leftMs <= 0 || this.stopped) return undefined;
        if (answers >= requestCount || nowMs >= nextWaveMs) sendNextWave(nowMs);
        const waitMs = waves.length > 0 ? Math.min(leftMs, nextWaveMs - nowMs) : leftMs;
        if (!view.takeUpdate()) await this.waitForReply(fetch, waitMs);
      }
    } finally {
      this.fetches.delete(requestId);
      memory.addBuffer(-bufferBytes);
    }
  }

  private waitForReply(fetch: ShardFetch, timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.deps.scheduler.after(timeoutMs, resolve);
      fetch.wake = () => {
        cancel();
        resolve();
      };
    });
  }
}

function isNotEmpty(members: readonly GroupMember[]): boolean {
  return members.length > 0;
}
