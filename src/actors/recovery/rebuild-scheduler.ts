/**
 * Limits the concurrent segment rebuilds of a node across all its groups. It allows as many as free memory has buffers
 * for, and always at least one, for which there is a reserve (memory/memory-reserve.ts). Urgent rebuilds never
 * wait for background ones (for learners, for holders that stay down, and for scrubs): each priority has its own
 * permits, and urgent rebuilds go first when memory is short.
 */
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';

/**
 * The maximum number of concurrent rebuilds per priority. A rebuild is a few network hops and little work. The urgent
 * limit matches the number of distinct segments that a batch may have, because in sequence each would wait for the hops
 * of all earlier ones.
 */
const MAX_IN_FLIGHT = { urgent: 16, background: 4 } as const satisfies Record<RebuildPriority, number>;

/** A rebuild is urgent if a request or memory reclamation is waiting for it. */
export type RebuildPriority = 'urgent' | 'background';

export interface RebuildPermit {
  /** Settles when the work does. */
  readonly done: Promise<void>;
  /** Makes the rebuild urgent. If it has not started, it goes ahead of background rebuilds. */
  readonly prioritize: () => void;
}

interface Waiting {
  priority: RebuildPriority;
  begin(priority: RebuildPriority): void;
}

export class RebuildScheduler {
  private readonly memory: Pick<NodeMemory, 'unitBytes' | 'hasSpace'>;
  private readonly nodes: () => number;
  /** The waiting rebuilds in arrival order. */
  private waiting: Waiting[] = [];
  private readonly running = { urgent: 0, background: 0 };

  /** @param nodes Returns the number of nodes in the widest group, each of which may contribute a shard to a rebuild. */
  constructor(memory: Pick<NodeMemory, 'unitBytes' | 'hasSpace'>, nodes: () => number) {
    this.memory = memory;
    this.nodes = nodes;
  }

  /** @param work Receives the priority that the rebuild had when it started. */
  run(work: (priority: RebuildPriority) => Promise<void>, priority: RebuildPriority): RebuildPermit {
    const waiting: Waiting = { priority, begin: () => undefined };
    const started = new Promise<RebuildPriority>((resolve) => (waiting.begin = resolve));
    const done = this.execute(started, work);
    this.waiting.push(waiting);
    this.beginNext();
    const prioritize = (): void => {
      waiting.priority = 'urgent';
      this.beginNext();
    };
    return { done, prioritize };
  }

  private async execute(
    started: Promise<RebuildPriority>,
    work: (priority: RebuildPriority) => Promise<void>,
  ): Promise<void> {
    const priority = await started;
    try {
      await work(priority);
    } finally {
      this.running[priority]--;
      this.beginNext();
    }
  }

  private beginNext(): void {
    for (;;) {
      const next = this.nextOf('urgent') ?? this.nextOf('background');
      if (next === undefined) return;
      const { priority } = next;
      this.waiting = this.waiting.filter((other) => other !== next);
      this.running[priority]++;
      next.begin(priority);
    }
  }

  /** Returns the first waiting rebuild that may start now. */
  private nextOf(priority: RebuildPriority): Waiting | undefined {
    const inProgress = this.running.urgent + this.running.background;
    const bytesPerRebuild = this.memory.unitBytes * (this.nodes() + 2);
    // Rebuilds that began in this iteration have not allocated their buffers yet.
    const hasSpace =
      this.running[priority] < MAX_IN_FLIGHT[priority] && this.memory.hasSpace(bytesPerRebuild * (inProgress + 1));
    if (inProgress > 0 && !hasSpace) return undefined;
    return this.waiting.find((other) => other.priority === priority);
  }
}
