/**
 * Writes and flushes the frames of a journal (docs/internals/persistence.md, I31 and I172). One write and one flush are
 * in progress at a time, and writes continue during a flush, within a window.
 *
 * Invariant: frames are written in order, and a file gets its first frame only when the previous file is flushed. A
 * frame is kept until it is flushed, because the kernel may drop pages that it has failed to flush: after any failure,
 * all kept frames are written again.
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { OutstandingWrite } from '../../runtime/flush-watchdog.js';
import { FlushWindow } from './flush-window.js';
import type { DiskRules, ValueDisk } from './value-disk.js';

export interface QueuedFrame {
  readonly file: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
  /** Whether the frame is flushed by its own write, which waits until all earlier frames are flushed. */
  readonly flushes: boolean;
}

export interface FrameQueueDeps<Frame> {
  readonly disk: Pick<ValueDisk, 'writeJournal' | 'flushJournal'>;
  readonly rules: DiskRules;
  readonly scheduler: Pick<Scheduler, 'after' | 'nowMs'>;
  /** It is not called for a frame that `flushes`, and may be called again after a failure. */
  onWritten(frame: Frame): void;
  /** Hands the frames back. */
  onFlushed(frames: readonly Frame[], bytes: number, tookMs: number): void;
  /** The queue keeps retrying until it is stopped. */
  onFailure(error: unknown): void;
}

export class FrameQueue<Frame extends QueuedFrame> {
  /** The frames that are not flushed, oldest first. Read-only for other classes, like the next four. */
  frames: Frame[] = [];
  /** The number of those that are written. */
  written = 0;
  /** Whether an operation has failed, and no flush has succeeded since. */
  hasFailed = false;
  write: OutstandingWrite | undefined;
  flush: OutstandingWrite | undefined;
  private readonly deps: FrameQueueDeps<Frame>;
  private readonly window: FlushWindow;
  /** The size of the written frames. */
  private unflushedBytes = 0;
  /** The number of frames whose flush must not wait for the interval. */
  private urgent = 0;
  private state: 'running' | 'failed' | 'retrying' | 'stopped' = 'running';
  private cancelTimer: (() => void) | undefined;

  constructor(deps: FrameQueueDeps<Frame>) {
    this.deps = deps;
    this.window = new FlushWindow(deps.rules.maxUnflushedBytes);
  }

  /** Whether every frame is written. */
  get isWritten(): boolean {
    return this.written === this.frames.length;
  }

  push(frame: Frame): void {
    this.frames.push(frame);
    this.step();
  }

  /** Flushes the present frames as soon as they are written. */
  flushSoon(): void {
    this.urgent = this.frames.length;
    this.step();
  }

  stop(): void {
    this.state = 'stopped';
    this.cancelTimer?.();
  }

  /** Writes and flushes all that is left, after `stop`. It requests every operation before it returns. */
  async drain(): Promise<void> {
    const { disk } = this.deps;
    const requests: Promise<void>[] = [];
    let file = this.frames[0]?.file;
    for (const frame of this.frames.slice(this.hasFailed ? 0 : this.written)) {
      if (frame.file !== file) requests.push(disk.flushJournal());
      file = frame.file;
      requests.push(disk.writeJournal(file, frame.offset, frame.bytes, false));
    }
    await Promise.all([...requests, disk.flushJournal()]);
  }

  private step(): void {
    if (this.state === 'retrying' && this.write === undefined && this.flush === undefined) {
      this.state = 'running';
      this.written = this.unflushedBytes = 0;
      this.urgent = this.frames.length;
    }
    if (this.state !== 'running') return;
    const { frames, written, window } = this;
    const next = frames[written];
    const isHeld = next !== undefined && this.mustFollowFlush(next);
    const isDue = isHeld || (this.urgent > 0 && written >= this.urgent) || this.unflushedBytes >= window.dueBytes;
    if (isDue && written > 0 && this.flush === undefined) this.startFlush();
    if (next !== undefined && !isHeld && this.write === undefined) this.startWrite(next);
  }

  private mustFollowFlush({ file, flushes }: Frame): boolean {
    // A flush without written frames is the write of that frame itself.
    if (this.written === 0) return this.flush !== undefined;
    return flushes || file !== this.frames[0]?.file || this.unflushedBytes >= this.window.bytes;
  }

  private readonly onInterval = (): void => {
    this.cancelTimer = undefined;
    this.urgent = Math.max(this.urgent, this.written);
    this.step();
  };

  private startWrite(frame: Frame): void {
    const { file, offset, bytes, flushes } = frame;
    if (flushes) return this.awaitFlush(1, bytes.length, this.deps.disk.writeJournal(file, offset, bytes, true));
    this.write = { bytes: bytes.length };
    detach(this.deps.disk.writeJournal(file, offset, bytes, false).then(this.onWritten, this.onWriteFailed), rethrow);
  }

  private readonly onWritten = (): void => {
    const frame = this.frames[this.written];
    this.write = undefined;
    if (this.state === 'stopped' || frame === undefined) return;
    this.written++;
    this.unflushedBytes += frame.bytes.length;
    if (this.state === 'running')
      this.cancelTimer ??= this.deps.scheduler.after(this.deps.rules.flushIntervalMs, this.onInterval);
    this.deps.onWritten(frame);
    this.step();
  };

  private readonly onWriteFailed = (error: unknown): void => {
    this.write = undefined;
    this.onFailure(error);
  };

  private startFlush(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    this.awaitFlush(this.written, this.unflushedBytes, this.deps.disk.flushJournal());
  }

  private awaitFlush(count: number, bytes: number, flushed: Promise<void>): void {
    const { scheduler } = this.deps;
    const startedAtMs = scheduler.nowMs();
    const wereWritten = this.written > 0;
    this.flush = { bytes };
    detach(
      flushed.then(
        () => {
          this.flush = undefined;
          if (this.state === 'stopped') return;
          const tookMs = scheduler.nowMs() - startedAtMs;
          const frames = this.frames.splice(0, count);
          if (wereWritten) {
            this.written -= count;
            this.unflushedBytes -= bytes;
          }
          this.urgent = Math.max(0, this.urgent - count);
          this.hasFailed = this.state !== 'running';
          this.window.onFlushed(bytes, tookMs);
          this.deps.onFlushed(frames, bytes, tookMs);
          this.step();
        },
        (error: unknown) => {
          this.flush = undefined;
          this.onFailure(error);
        },
      ),
      rethrow,
    );
  }

  private onFailure(error: unknown): void {
    if (this.state === 'stopped') return;
    this.state = 'failed';
    this.hasFailed = true;
    this.cancelTimer?.();
    this.cancelTimer = this.deps.scheduler.after(this.deps.rules.flushIntervalMs, () => {
      this.cancelTimer = undefined;
      this.state = 'retrying';
      this.step();
    });
    this.deps.onFailure(error);
  }
}
