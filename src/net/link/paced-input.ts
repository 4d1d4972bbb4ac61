/** Handles the requests of an accepted link in order under the work budget, and stops reading while too many wait. */
import { type ClientWork, WorkSequence } from '../../base/scheduling/work-queue.js';
import type { Link } from './link.js';

/** The approximate heap size of a request in progress, without its payload. */
export const REQUEST_BYTES = 1024;
const MAX_BYTES = 4 * 1024 * 1024;

export class PacedInput {
  private readonly link: Pick<Link, 'setPaused'>;
  private readonly sequence: WorkSequence;
  private readonly maxBytes: number;
  private bytes = 0;

  constructor(link: Pick<Link, 'setPaused'>, work: ClientWork, command: string, maxBytes = MAX_BYTES) {
    this.link = link;
    this.sequence = new WorkSequence(work, command);
    this.maxBytes = maxBytes;
  }

  /** Whether all requests have been started, so that their frames may be reused. */
  get isEmpty(): boolean {
    return this.sequence.length === 0;
  }

  /** @param handle If it returns a promise, the request counts until that resolves. */
  add(payloadBytes: number, handle: () => Promise<void> | void): void {
    const release = (): void => this.count(-REQUEST_BYTES - payloadBytes);
    this.count(REQUEST_BYTES + payloadBytes);
    this.sequence.add(() => {
      const done = handle();
      if (done instanceof Promise) void done.then(release);
      else release();
    });
  }

  private count(change: number): void {
    this.bytes += change;
    this.link.setPaused(this.bytes > this.maxBytes);
  }
}
