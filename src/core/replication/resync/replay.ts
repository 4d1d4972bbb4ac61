/**
 * Lets a learner continue from its retained state (docs/internals/recovery.md, I140). Both ends first agree on an
 * entry that they share. The primary then releases its backlog chunk by chunk, at the pace of segments, and sends it in
 * ordinary Appends. What clients add to the backlog meanwhile is their work, as it is for a replica, so as many bytes
 * are released without pacing. A busy primary would otherwise outrun its learner.
 */
import { Fifo } from '../../../base/fifo.js';
import { LIMITS } from '../../../base/limits.js';
import { decodeHeader } from '../codecs/entry-codec.js';
import type { LogPoint } from '../messages.js';
import type { PartitionLog } from '../partition-log.js';
import type { PartitionState } from '../partition-state.js';
import type { QueuedSegment } from './link-queue.js';
import type { StreamFlow } from './transfer-pace.js';

export function appliedPoint({ log, appliedIndex: index, header }: PartitionState): LogPoint {
  return { index, epoch: log.epochAt(index) ?? 0, timeMs: header.timeMs };
}

function pointAt({ log }: PartitionState, index: number): LogPoint | undefined {
  const entry = log.entryAt(index) ?? log.backlog.slice(index, index)[0];
  return entry && { index, epoch: entry.epoch, timeMs: decodeHeader(entry.bytes).timeMs };
}

/** Returns the entry after which a primary continues: the learner's last applied one, or else the oldest possible. */
export function planResume(primary: PartitionState, offeredIndex: number): LogPoint {
  return pointAt(primary, offeredIndex) ?? primary.log.backlog.start ?? appliedPoint(primary);
}

/** I140 b: returns whether a learner has that entry, and has applied no later one. */
export function mayResumeAt(learner: PartitionState, { index, epoch, timeMs }: LogPoint): boolean {
  const own = index > learner.appliedIndex ? pointAt(learner, index) : appliedPoint(learner);
  return own?.index === index && own.epoch === epoch && own.timeMs === timeMs;
}

interface ReleasedChunk {
  readonly lastIndex: number;
  readonly bytes: number;
  /** Set if the flow has admitted the chunk. */
  readonly sent?: QueuedSegment;
}

export class BacklogReplay {
  /** The index up to which entries may be sent. It is Infinity once the rest is in the log. Read-only for other classes. */
  releasedIndex: number;
  /** The size of the chunks that the learner has acknowledged. Read-only for other classes. */
  doneBytes = 0;
  private releasedBytes = 0;
  /** The end of the last chunk that was released without pacing. Read-only for other classes. */
  unpacedIndex = 0;
  /** The initial size of the backlog, less the chunks that the flow has admitted. */
  private owedBytes: number;
  private readonly log: PartitionLog;
  private readonly flow: StreamFlow;
  private readonly inFlight = new Fifo<ReleasedChunk>();

  /** @param index The last entry that the learner has. */
  constructor(log: PartitionLog, flow: StreamFlow, index: number) {
    this.log = log;
    this.flow = flow;
    this.releasedIndex = this.orRest(index);
    this.owedBytes = log.backlog.bytesAfter(index);
  }

  get totalBytes(): number {
    return this.releasedBytes + this.log.backlog.bytesAfter(this.releasedIndex);
  }

  get isDone(): boolean {
    return this.releasedIndex === Infinity && this.inFlight.length === 0;
  }

  /** Releases as many chunks as the flow allows, and as clients have added. */
  release(nowMs: number): void {
    const { flow } = this;
    for (;;) {
      const chunk = this.log.backlog.chunkAfter(this.releasedIndex);
      if (chunk === undefined || this.releasedBytes - this.doneBytes >= LIMITS.maxPartitionInflightBytes) return;
      if (this.log.backlog.bytesAfter(chunk.lastIndex) >= this.owedBytes) {
        this.inFlight.push(chunk);
        this.unpacedIndex = chunk.lastIndex;
      } else if (flow.link.hasSpace(nowMs) && flow.mayCut(nowMs)) {
        flow.onCut(chunk.bytes);
        this.inFlight.push({ ...chunk, sent: flow.link.onSent(chunk.bytes, nowMs) });
        this.owedBytes -= chunk.bytes;
      } else return;
      this.releasedBytes += chunk.bytes;
      this.releasedIndex = this.orRest(chunk.lastIndex);
    }
  }

  onMatched(index: number, nowMs: number): void {
    const { inFlight, flow } = this;
    while (inFlight.first !== undefined && inFlight.first.lastIndex <= index) {
      const { sent, bytes } = inFlight.shift()!;
      this.doneBytes += bytes;
      if (sent === undefined) continue;
      flow.onAcknowledged(sent.bytes, sent.sentAtMs, nowMs);
      flow.link.onAcknowledged(sent, nowMs);
    }
  }

  abort(): void {
    for (let chunk = this.inFlight.shift(); chunk !== undefined; chunk = this.inFlight.shift())
      if (chunk.sent !== undefined) this.flow.link.remove(chunk.sent);
  }

  private orRest(index: number): number {
    return index + 1 < this.log.firstIndex ? index : Infinity;
  }
}
