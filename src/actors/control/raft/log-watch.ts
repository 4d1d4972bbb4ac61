/**
 * Lets any thread detect that a write to the Raft log is overdue. The writing thread may be blocked, so it publishes
 * its activity in shared memory.
 */
import { FlushWatchdog } from '../../runtime/flush-watchdog.js';
import { newPublishedNumbers, NumbersReader, NumbersWriter } from '../../runtime/published-numbers.js';

/** The size of the write in progress, or 0 if there is none. */
const NAMES = ['bytes'] as const;

export function newLogActivityMemory(): SharedArrayBuffer {
  return newPublishedNumbers(NAMES);
}

/** Returns the function that the writing thread calls with a size before each write, and with 0 after it. */
export function logActivityPublisher(memory: SharedArrayBuffer): (bytes: number) => void {
  const writer = new NumbersWriter(memory, NAMES);
  return (bytes) => writer.publish({ bytes });
}

export class LogWatch {
  isOverdue = false;
  private readonly reader: NumbersReader<'bytes'>;
  private readonly watchdog = new FlushWatchdog();
  private readonly limitMs: number;
  private readonly onChange: (isOverdue: boolean) => void;
  private seen: unknown;

  constructor(memory: SharedArrayBuffer, limitMs: number, onChange: (isOverdue: boolean) => void) {
    this.reader = new NumbersReader(memory, NAMES);
    this.limitMs = limitMs;
    this.onChange = onChange;
  }

  /** Returns whether a write is overdue. It must be called several times within the limit. */
  check(nowMs: number): boolean {
    // The reader returns the same object until something new is published.
    const write = this.reader.read();
    if (write !== this.seen) this.watchdog.reset();
    this.seen = write;
    this.watchdog.check(write.bytes > 0 ? write : undefined, this.limitMs, nowMs);
    const isOverdue = this.watchdog.state === 'overdue';
    if (isOverdue === this.isOverdue) return isOverdue;
    this.isOverdue = isOverdue;
    this.onChange(isOverdue);
    return isOverdue;
  }
}
