/**
 * Groups the cross-partition programs of a node by the keys that they share. Contenders wait in one queue and share
 * attempts, instead of taking each other's locks, so a hot key has as many contenders as there are nodes.
 *
 * The grouping affects only speed: programs of different queues that meet at a key are ordered by its lock.
 */

/** The most programs in an attempt. Scripts often run several times, and each then costs a run of all. */
export const MAX_SHARED_REQUESTS = 32;
export const MAX_MIXED_REQUESTS = 128;
/** With this many keys in progress, sharing attempts saves more time than waiting for them takes. */
const BUSY_KEYS = 32;
/** A queue that has not advanced for this long may be waiting for a node, which unrelated programs need not. */
const STALLED_MS = 500;

export interface ProgramQueue<Program> {
  /** A program that has keys of several queues joins the oldest, so that the others drain. */
  readonly serial: number;
  readonly waiting: Program[];
  advancedAtMs: number;
}

interface Contender {
  readonly names: readonly string[];
  /** Whether it may queue with unrelated programs. The cost of an attempt depends on its partitions more than on its keys. */
  readonly joinsAny?: boolean;
}

interface KeyUse<Program> {
  queue: ProgramQueue<Program>;
  /** The number of waiting and running programs that have the key. */
  count: number;
}

export class ProgramQueues<Program extends Contender> {
  /** By key in Latin-1. */
  private readonly uses = new Map<string, KeyUse<Program>>();
  private readonly open = new Set<ProgramQueue<Program>>();
  /** The open queues whose first program had `joinsAny`, oldest first, and the number of keys of all such programs. */
  private readonly mixed = new Set<ProgramQueue<Program>>();
  private mixedKeys = 0;
  private lastSerial = 0;
  private readonly nowMs: () => number;

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  get isEmpty(): boolean {
    return this.uses.size === 0;
  }

  has(name: string): boolean {
    return this.uses.has(name);
  }

  /**
   * Queues a program, and never rejects unless `run` does. If it opens a new queue, the promise lasts until that is empty.
   * @param run Removes some of the first programs from `waiting`, and resolves with them once they no longer contend.
   */
  async add(program: Program, run: (waiting: Program[]) => Promise<readonly Program[]>): Promise<void> {
    const joined = this.oldestQueueOf(program) ?? (program.joinsAny === true ? this.mixedQueue() : undefined);
    if (program.joinsAny === true) this.mixedKeys += program.names.length;
    const queue = joined ?? { serial: ++this.lastSerial, waiting: [], advancedAtMs: 0 };
    queue.waiting.push(program);
    for (const name of program.names) {
      const use = this.uses.get(name);
      if (use === undefined) this.uses.set(name, { queue, count: 1 });
      else [use.queue, use.count] = [queue, use.count + 1];
    }
    if (joined !== undefined) return;
    this.open.add(queue);
    if (program.joinsAny === true) this.mixed.add(queue);
    try {
      while (queue.waiting.length > 0) {
        queue.advancedAtMs = this.nowMs();
        for (const done of await run(queue.waiting)) this.remove(done);
      }
    } finally {
      this.open.delete(queue);
      this.mixed.delete(queue);
      // After an error, the other programs are left to their deadlines.
      for (const left of queue.waiting) this.remove(left);
    }
  }

  private mixedQueue(): ProgramQueue<Program> | undefined {
    if (this.mixedKeys < BUSY_KEYS) return undefined;
    const sinceMs = this.nowMs() - STALLED_MS;
    for (const queue of this.mixed)
      if (queue.waiting.length < MAX_MIXED_REQUESTS && queue.advancedAtMs > sinceMs) return queue;
    return undefined;
  }

  private oldestQueueOf({ names }: Program): ProgramQueue<Program> | undefined {
    let oldest: ProgramQueue<Program> | undefined;
    for (const name of names) {
      const queue = this.uses.get(name)?.queue;
      if (queue !== undefined && queue.serial < (oldest?.serial ?? Infinity) && this.open.has(queue)) oldest = queue;
    }
    return oldest;
  }

  private remove({ names, joinsAny }: Program): void {
    if (joinsAny === true) this.mixedKeys -= names.length;
    for (const name of names) {
      const use = this.uses.get(name);
      if (use !== undefined && --use.count === 0) this.uses.delete(name);
    }
  }
}
