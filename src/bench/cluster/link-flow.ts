/**
 * Models one direction of a proxied connection under the current condition of its link. As in TCP, bytes stay in order
 * and none are lost while the connection is open: a connection sees packet-level faults only as delay, silence or a
 * disconnect.
 */
import type { Socket } from 'node:net';

export type LinkCondition =
  | { readonly type: 'open' }
  /** Nothing passes until the condition changes, not even a connection close. */
  | { readonly type: 'held' }
  | {
      readonly type: 'slow';
      /** Returns the minimum delay of the next bytes, in ms. Called once per chunk. */
      readonly latencyMs: (bytes: number) => number;
      readonly bytesPerMs: number;
    };

export const OPEN: LinkCondition = { type: 'open' };

/** The number of bytes in flight on a slow link above which the sender gets backpressure. */
const MAX_IN_FLIGHT_BYTES = 1 << 20;

interface Chunk {
  readonly bytes: Buffer;
  readonly dueMs: number;
}

export class LinkFlow {
  private readonly source: Socket;
  private readonly target: Socket;
  private condition: LinkCondition = OPEN;
  /** The chunks in flight, in order. `dueMs` never decreases while the link is slow. */
  private readonly inProgress: Chunk[] = [];
  /** The total size of the chunks in flight. */
  private bytesInFlight = 0;
  private lastDueMs = 0;
  private timer: NodeJS.Timeout | undefined;
  private sourceHasEnded = false;

  /** Takes the two sockets of a connection. The flow for the opposite direction takes them in reverse order. */
  constructor(source: Socket, target: Socket) {
    this.source = source;
    this.target = target;
    source.on('data', (bytes: Buffer) => this.onData(bytes));
    target.on('drain', () => this.pump());
    source.on('end', () => this.onEnd());
    // A failure of one end closes the other, as it would without the proxy.
    source.on('error', () => target.destroy());
    source.on('close', (hadError) => (hadError ? target.destroy() : this.onEnd()));
    target.on('close', () => {
      clearTimeout(this.timer);
      source.destroy();
    });
  }

  /** Sets the link condition. It also applies to bytes already in flight. */
  set(condition: LinkCondition): void {
    this.condition = condition;
    if (condition.type === 'open') this.lastDueMs = 0;
    this.pump();
  }

  private onData(bytes: Buffer): void {
    const { condition } = this;
    const nowMs = performance.now();
    if (condition.type === 'slow') {
      const afterOthersMs = Math.max(this.lastDueMs, nowMs) + bytes.length / condition.bytesPerMs;
      this.lastDueMs = Math.max(afterOthersMs, nowMs + condition.latencyMs(bytes.length));
    }
    this.inProgress.push({ bytes, dueMs: condition.type === 'slow' ? this.lastDueMs : nowMs });
    this.bytesInFlight += bytes.length;
    this.pump();
  }

  private onEnd(): void {
    this.sourceHasEnded = true;
    this.pump();
  }

  /** Forwards the chunks that are due and schedules the rest. */
  private pump(): void {
    clearTimeout(this.timer);
    const { condition, source, target, inProgress } = this;
    const held = condition.type === 'held';
    while (!held && !target.writableNeedDrain && !target.destroyed) {
      const [next] = inProgress;
      if (next === undefined) break;
      const waitMs = condition.type === 'slow' ? next.dueMs - performance.now() : 0;
      if (waitMs > 0) {
        this.timer = setTimeout(() => this.pump(), waitMs);
        break;
      }
      inProgress.shift();
      this.bytesInFlight -= next.bytes.length;
      target.write(next.bytes);
    }
    if (held || target.writableNeedDrain || this.bytesInFlight > MAX_IN_FLIGHT_BYTES) source.pause();
    else source.resume();
    if (this.sourceHasEnded && !held && inProgress.length === 0) target.end();
  }
}
