/**
 * Makes the equal reads of blocked clients once. A client joins only a read that has not started, so the result is as
 * recent as that of its own read would be.
 */
import type { ClientWork } from '../../base/scheduling/work-queue.js';

/** Wake-ups and shared reads take turns under one name, so a read starts after the clients woken with it have joined. */
export const WAKE_UP = 'wake-up';

/** Resolves in a turn, which covers what the caller does next. */
export function untilTurn(work: ClientWork): Promise<void> {
  return new Promise((resolve) => work.enqueue(WAKE_UP, resolve));
}

export class SharedReads<Result> {
  private readonly work: ClientWork;
  private readonly unstarted = new Map<string, Promise<Result>>();

  constructor(work: ClientWork) {
    this.work = work;
  }

  /** @param name It must cover everything that the result depends on, including permissions. */
  run(name: string, read: () => Promise<Result>): Promise<Result> {
    const shared = this.unstarted.get(name);
    if (shared !== undefined) return shared.finally(() => untilTurn(this.work));
    const result = untilTurn(this.work).then(() => {
      this.unstarted.delete(name);
      return read();
    });
    this.unstarted.set(name, result);
    return result;
  }
}
