/** Buffers the push messages of one connection. A client that does not read them in time is disconnected, as in Redis. */
import type { Socket } from 'node:net';

/** The limits on push messages that a client has not read: a hard limit, and a soft limit that may last a minute. */
const PUSH_HARD_LIMIT_BYTES = 32 * 1024 * 1024;
const PUSH_SOFT_LIMIT_BYTES = 8 * 1024 * 1024;
const PUSH_SOFT_LIMIT_MS = 60_000;
/** This many bytes are written at once, so that messages are not produced faster than the node writes them. */
const BATCH_BYTES = 64 * 1024;

export class PushQueue {
  /** The messages to send at the end of the event-loop iteration. */
  private readonly due: Uint8Array[] = [];
  private dueBytes = 0;
  /** The functions that push messages which must precede any further output. */
  private deferred: Set<() => void> | undefined;
  /** The size of the messages that have waited behind replies since the client last drained its socket. */
  heldBytes = 0;
  private belowLimitAtMs = Infinity;

  get isDue(): boolean {
    return this.dueBytes > 0 || this.deferred !== undefined;
  }

  get isFull(): boolean {
    return this.dueBytes >= BATCH_BYTES;
  }

  add(bytes: Uint8Array): void {
    this.due.push(bytes);
    this.dueBytes += bytes.length;
  }

  defer(push: () => void): void {
    (this.deferred ??= new Set()).add(push);
  }

  runDeferred(): void {
    const { deferred } = this;
    this.deferred = undefined;
    deferred?.forEach((push) => push());
  }

  /** Counts a message that waits behind a reply. Returns false above the limit. */
  tryHold(bytes: number): boolean {
    return (this.heldBytes += bytes) <= PUSH_HARD_LIMIT_BYTES;
  }

  /** Writes the due messages, and returns their size. */
  flushTo(socket: Socket): number {
    const due = this.due.splice(0);
    this.dueBytes = 0;
    if (due.length === 0 || !socket.writable) return 0;
    const bytes = (due.length === 1 && due[0]) || Buffer.concat(due);
    socket.write(bytes);
    const nowMs = performance.now();
    if (socket.writableLength < PUSH_SOFT_LIMIT_BYTES) this.belowLimitAtMs = nowMs;
    const isSlow = nowMs - this.belowLimitAtMs > PUSH_SOFT_LIMIT_MS;
    if (socket.writableLength > PUSH_HARD_LIMIT_BYTES || isSlow) socket.destroy();
    return bytes.length;
  }
}
