/**
 * Lets a supervisor detect a frozen child process. The child's event loop writes to a pipe of its own, because the IPC
 * channel is closed to ask it to stop, and a graceful stop may take arbitrarily long.
 */
import { Socket } from 'node:net';
import type { Scheduler } from '../../base/scheduling/scheduler.js';

/** Names the pipe's descriptor. It lacks the prefix DCACHE_, because it is no setting. */
export const HEARTBEAT_FD_VARIABLE = 'SUPERVISOR_HEARTBEAT_FD';
export const HEARTBEAT_MS = 500;

/** Sends heartbeats until this process exits, if its parent has asked for them. */
export function sendHeartbeats(): void {
  const fd = process.env[HEARTBEAT_FD_VARIABLE];
  if (fd === undefined) return;
  delete process.env[HEARTBEAT_FD_VARIABLE];
  const pipe = new Socket({ fd: Number(fd), readable: false }).unref();
  const beat = (): void => {
    if (pipe.writableLength === 0) pipe.write('.');
  };
  const timer = setInterval(beat, HEARTBEAT_MS).unref();
  pipe.on('error', () => clearInterval(timer));
  beat();
}

/** Measures a child's silence in timer ticks, so that a pause of the whole machine, or of the supervisor, does not count. */
export class HeartbeatWatchdog {
  private readonly scheduler: Pick<Scheduler, 'after'>;
  private readonly limitMs: () => number;
  private readonly onFrozen: () => void;
  private silentMs = 0;
  private cancel: () => void;

  /** @param onFrozen Called once, when the silence has reached the current result of `limitMs`. */
  constructor(scheduler: Pick<Scheduler, 'after'>, limitMs: () => number, onFrozen: () => void) {
    this.scheduler = scheduler;
    this.limitMs = limitMs;
    this.onFrozen = onFrozen;
    this.cancel = scheduler.after(HEARTBEAT_MS, () => this.tick());
  }

  reset(): void {
    this.silentMs = 0;
  }

  close(): void {
    this.cancel();
  }

  private tick(): void {
    this.silentMs += HEARTBEAT_MS;
    if (this.silentMs >= this.limitMs()) this.onFrozen();
    else this.cancel = this.scheduler.after(HEARTBEAT_MS, () => this.tick());
  }
}
