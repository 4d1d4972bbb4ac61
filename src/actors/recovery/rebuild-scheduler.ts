/**
 * How many segments a node rebuilds at a time, over all its groups: as many as its free memory has buffers for, and one in any
 * case, for which there is a reserve (replication/memory-reserve.ts). What somebody waits for never waits for what is only of use
 * later (segments for learners and for holders that stay away, scrubs): each sort has turns of its own, and where memory is short
 * the urgent go first.
 */
import type { NodeMemory } from '../../replication/node-memory.js';

/**
 * Of each sort. A rebuild is a few hops between nodes and little work: of those that somebody waits for as many go on as there may be
 * different segments in a batch, since behind one another each would wait for the hops of all before it.
 */
const MAX_UNDER_WAY = { urgent: 16, patient: 4 } as const satisfies Record<RebuildPriority, number>;

/** Urgent: a request, or memory that has to come free, waits for it. */
export type RebuildPriority = 'urgent' | 'patient';

export interface RebuildPermit {
  /** Settles as the work does. */
  readonly done: Promise<void>;
  /** Somebody waits for it now: if it has not begun, it goes before what is patient. */
  readonly prioritize: () => void;
}

interface Waiting {
  priority: RebuildPriority;
  begin(priority: RebuildPriority): void;
}

export class RebuildScheduler {
  private readonly memory: Pick<NodeMemory, 'unitBytes' | 'hasSpace'>;
  private readonly nodes: number;
  /** In the order in which they came. */
  private waiting: Waiting[] = [];
  private readonly running = { urgent: 0, patient: 0 };

  /** @param nodes of a group: each may give a shard to a rebuild. */
  constructor(memory: Pick<NodeMemory, 'unitBytes' | 'hasSpace'>, nodes: number) {
    this.memory = memory;
    this.nodes = nodes;
  }

  /** @param work is told of what sort it was when it began. */
  run(work: (priority: RebuildPriority) => Promise<void>, priority: RebuildPriority): RebuildPermit {
    const waiting: Waiting = { priority, begin: () => undefined };
    const turn = new Promise<RebuildPriority>((resolve) => (waiting.begin = resolve));
    const done = this.execute(turn, work);
    this.waiting.push(waiting);
    this.beginNext();
    const prioritize = (): void => {
      waiting.priority = 'urgent';
      this.beginNext();
    };
    return { done, prioritize };
  }

  private async execute(
    turn: Promise<RebuildPriority>,
    work: (priority: RebuildPriority) => Promise<void>,
  ): Promise<void> {
    const priority = await turn;
    try {
      await work(priority);
    } finally {
      this.running[priority]--;
      this.beginNext();
    }
  }

  private beginNext(): void {
    for (;;) {
      const next = this.nextOf('urgent') ?? this.nextOf('patient');
      if (next === undefined) return;
      const { priority } = next;
      this.waiting = this.waiting.filter((other) => other !== next);
      this.running[priority]++;
      next.begin(priority);
    }
  }

  /** The first that waits and may begin now. */
  private nextOf(priority: RebuildPriority): Waiting | undefined {
    const inProgress = this.running.urgent + this.running.patient;
    const bytesOfOne = this.memory.unitBytes * (this.nodes + 2);
    // Those that have begun in this turn have not taken their buffers yet.
    const hasSpace =
      this.running[priority] < MAX_UNDER_WAY[priority] && this.memory.hasSpace(bytesOfOne * (inProgress + 1));
    if (inProgress > 0 && !hasSpace) return undefined;
    return this.waiting.find((other) => other.priority === priority);
  }
}
