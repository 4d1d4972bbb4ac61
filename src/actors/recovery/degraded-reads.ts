/**
 * Gives sealed segments whose bytes are not here, since this node has folded or lost them, their bytes back, from what the other
 * in-sync nodes of the group have of the stripe (docs/internals/replication.md, I10). Asks all of them (shard-fetcher.ts)
 * and uses the first sufficient set of answers (segment-solver.ts). What is not determined yet is asked for again after a pause,
 * with everything read afresh, since stripes change meanwhile.
 *
 * The store gets the bytes back only if it still misses that very segment. They stay as a cache within a budget, the oldest
 * give way first, except those that a request is waiting for. Requests for one segment share one rebuild; few are under way at a
 * time, and those that somebody waits for come first. Owned by Recovery, one for each group.
 */
import { DcacheError } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import type { NodeMemory } from '../../replication/node-memory.js';
import type { SegmentTable } from '../../store/segments/segment-table.js';
import type { Segment } from '../../store/segments/segment.js';
import type { SegmentRebuilder } from '../ecc/ports.js';
import type { Replica } from '../ecc/replica.js';
import type { Scheduler } from '../runtime/scheduler.js';
import type { RebuildPriority, RebuildScheduler, RebuildPermit } from './rebuild-scheduler.js';
import { type SegmentSolver, TriedPlans } from './segment-solver.js';
import type { ShardBuffers } from './shard-buffers.js';
import type { ShardFetcher } from './shard-fetcher.js';
import { ShardSet } from './shard-set.js';

export interface DegradedReadsDeps {
  readonly self: NodeId;
  readonly group: number;
  /** Data positions: as many shards make a segment. */
  readonly k: number;
  readonly replica: Pick<Replica, 'state' | 'shardsOf' | 'parity' | 'epoch' | 'onStoreChanged'>;
  readonly questions: ShardFetcher;
  readonly solver: Pick<SegmentSolver, 'solve'>;
  readonly scheduler: Scheduler;
  /** Bytes of rebuilt segments that are kept now, as far as there is memory. 64 MiB by default. */
  readonly cacheBytes?: () => number;
  readonly memory: NodeMemory;
  readonly buffers: ShardBuffers;
  readonly turns: RebuildScheduler;
  /** A segment has been rebuilt. */
  onRebuilt?(): void;
  /** Nobody who is in sync could help to rebuild the segment for a while: it may be lost. */
  onGivenUp?(position: number, segment: Segment): void;
  /** Why asking again is of no use: too few members are up, and nobody takes over. */
  hopeless?(): DcacheError | undefined;
}

const GIVE_UP_MS = 5_000;
/** Rebuilt segments may take this much of a group while nothing is said of it. */
export const REBUILT_BYTES = 64 * 1024 * 1024;

type Outcome = 'done' | 'undetermined';

/**
 * What can be said of a sealed segment whose bytes are not here. `undecodable`: all members have answered in this epoch, what they have does not
 * determine it, and whoever could still tell more is out of sync. `unclear`: ask again.
 */
export type Verdict = 'here' | 'undecodable' | 'unclear';

export class DegradedReads implements SegmentRebuilder {
  private readonly deps: DegradedReadsDeps;
  private readonly cache: RebuiltCache;
  private readonly inProgress = new Map<string, RebuildPermit>();

  constructor(deps: DegradedReadsDeps) {
    this.deps = deps;
    const { memory, cacheBytes, replica } = deps;
    // What others need goes before what is only a cache; the last segment may be asked for again at once, by a page or a batch.
    const mostBytes = (): number => {
      if (!memory.isShort) return cacheBytes?.() ?? REBUILT_BYTES;
      return memory.hasSpace(0) ? memory.unitBytes : 0;
    };
    this.cache = new RebuiltCache(mostBytes, () => replica.onStoreChanged());
  }

  /** Whether anybody waits for a segment. */
  get isBusy(): boolean {
    return this.inProgress.size > 0;
  }

  /** Whether a segment of so many bytes can be kept without another one giving way. */
  mayKeep(bytes: number): boolean {
    return this.cache.hasSpaceFor(bytes) && this.deps.memory.hasSpareMemory(bytes);
  }

  /** Counts what this node has sealed and folded itself as an acting primary, so that it gives way as well. */
  adoptFolded(position: number): void {
    const { replica } = this.deps;
    const table = replica.state(position)?.store.table;
    if (table === undefined || replica.parity === undefined) return;
    for (const segment of table.all()) {
      const { number, state, isRaw, checksum } = segment;
      if (state !== 'sealed' || !isRaw || !replica.parity.has(position, number, checksum)) continue;
      this.cache.add(`${position}/${number}`, table, segment);
    }
    this.cache.makeSpace();
  }

  async rebuild(position: number, numbers: readonly number[], priority: RebuildPriority = 'urgent'): Promise<void> {
    const names = numbers.map((number) => `${position}/${number}`);
    const unpin = this.cache.pin(names);
    try {
      const missing = numbers.filter((number) => this.missing(position, number) !== undefined);
      await Promise.all(missing.map((number) => this.shared(position, number, priority)));
    } finally {
      // Whoever waited goes on in this turn.
      this.deps.scheduler.nextIteration(unpin);
    }
  }

  /**
   * Asks once whether the segment can be rebuilt, and does that if so.
   * @param isHeld whether the holder of a data position is in sync, so that its segments can be had sooner or later.
   */
  async judge(position: number, number: number, isHeld: (position: number) => boolean): Promise<Verdict> {
    const segment = this.missing(position, number);
    if (segment === undefined) return 'here';
    const { replica, questions } = this.deps;
    const { epoch } = replica;
    const answered = new Set<NodeId>();
    const haveAll = (): boolean => questions.isAnsweredBy(answered);
    const tried = new TriedPlans('patient');
    return this.withView(segment, async (view) => {
      const solve = this.attempt(position, segment, view, tried);
      const found = await questions.ask(
        number,
        view,
        async () => (await solve()) ?? (haveAll() && !tried.hasFailed ? 'not determined' : undefined),
        (from, epochThere) => {
          if (epochThere === epoch) answered.add(from.nodeId);
        },
      );
      if (found instanceof Uint8Array) this.giveBack(position, segment, found);
      if (this.missing(position, number) !== segment) return 'here';
      const mayBeKnown = view.recorded.some(
        (other) => other.position !== position && isHeld(other.position) && !view.bytesOf(other),
      );
      return found === 'not determined' && replica.epoch === epoch && !mayBeKnown ? 'undecodable' : 'unclear';
    });
  }

  private shared(position: number, number: number, priority: RebuildPriority): Promise<void> {
    const name = `${position}/${number}`;
    const known = this.inProgress.get(name);
    if (known !== undefined) {
      if (priority === 'urgent') known.prioritize();
      return known.done;
    }
    const { done, prioritize } = this.deps.turns.run((begun) => this.persist(position, number, begun), priority);
    const turn = { done: done.finally(() => this.inProgress.delete(name)), prioritize };
    this.inProgress.set(name, turn);
    return turn.done;
  }

  /** Asks until the segment is here, or needed no more. */
  private async persist(position: number, number: number, priority: RebuildPriority): Promise<void> {
    const { questions, scheduler, group } = this.deps;
    const startedAtMs = scheduler.nowMs();
    for (;;) {
      const segment = this.missing(position, number);
      if (segment === undefined) return;
      if (questions.isStopped) throw new DcacheError('SHUTTING_DOWN', 'this node is stopping; try another node');
      if ((await this.ask(position, segment, priority)) === 'done') return;
      const hopeless = this.deps.hopeless?.();
      if (hopeless !== undefined) throw hopeless;
      if (scheduler.nowMs() - startedAtMs >= GIVE_UP_MS) {
        this.deps.onGivenUp?.(position, segment);
        const told = `the ${questions.members + 1} in-sync nodes of group ${group} have too few shards of stripe ${number}`;
        const wayOut = 'if this persists, `dcache cluster recover --explain` shows what to do';
        throw new DcacheError('ECC_UNDECODABLE', `${told}, or it is corrupt; try again in a moment, and ${wayOut}`);
      }
    }
  }

  /** The segment, if it is still one that was sealed and whose bytes are not here: folded and dropped, or found damaged. */
  private missing(position: number, number: number): Segment | undefined {
    const segment = this.deps.replica.state(position)?.store.table.maybe(number);
    return segment?.state === 'sealed' && !segment.isRaw ? segment : undefined;
  }

  /** One round: what everybody has, until the segment can be made of it. */
  private async ask(position: number, segment: Segment, priority: RebuildPriority): Promise<Outcome> {
    const { questions, k } = this.deps;
    return this.withView(segment, async (view) => {
      const { data, parities } = view.offers;
      const enough = Math.max(1, k - data.length - parities.length);
      const attempt = this.attempt(position, segment, view, new TriedPlans(priority));
      const bytes = await questions.ask(segment.number, view, attempt, () => undefined, enough);
      if (bytes === undefined) return 'undetermined';
      this.giveBack(position, segment, bytes);
      return 'done';
    });
  }

  /** What is here of the stripe, for others to add to, until `use` has settled. */
  private async withView<Result>(
    { number, sizeBytes }: Segment,
    use: (view: ShardSet) => Promise<Result>,
  ): Promise<Result> {
    const { replica, self, buffers } = this.deps;
    const view = new ShardSet(sizeBytes, replica.shardsOf(number), self, buffers);
    try {
      return await use(view);
    } finally {
      view.release();
    }
  }

  /** To be called whenever `view` has grown: the bytes of the segment, once they can be had. */
  private attempt(
    position: number,
    segment: Segment,
    view: ShardSet,
    tried: TriedPlans,
  ): () => Promise<Uint8Array | undefined> {
    const { number, length, checksum } = segment;
    const wanted = { position, number, checksum, length };
    return () => this.deps.solver.solve(view, wanted, tried);
  }

  /** @param bytes copied */
  private giveBack(position: number, segment: Segment, bytes: Uint8Array): void {
    const { replica } = this.deps;
    const { number, checksum } = segment;
    const store = replica.state(position)?.store;
    // It may have been released, or the role been lost, while the codec was at work.
    if (store?.table.maybe(number) !== segment || this.missing(position, number) === undefined) return;
    store.restoreBytes(number, bytes);
    this.deps.onRebuilt?.();
    replica.parity?.refold(position, number, bytes, checksum);
    // At a data holder the segment is its shard, which stays.
    if (replica.parity !== undefined) this.cache.add(`${position}/${number}`, store.table, segment);
  }
}

interface Rebuilt {
  readonly table: SegmentTable;
  readonly segment: Segment;
  readonly bytes: number;
}

/**
 * Raw bytes that an acting primary could do without, having folded them: of segments that it has rebuilt, or sealed itself. Oldest
 * first, within a budget. The bytes lie in the store; a segment that gives way has them
 * dropped there. One that somebody waits for does not give way, even above the budget: a large value needs all of its segments.
 */
class RebuiltCache {
  private readonly maxBytes: () => number;
  private readonly onDropped: () => void;
  private readonly entries = new Map<string, Rebuilt>();
  private readonly pins = new Map<string, number>();
  private heldBytes = 0;

  /** @param maxBytes what may be held now. @param onDropped bytes of a store are gone */
  constructor(maxBytes: () => number, onDropped: () => void) {
    this.maxBytes = maxBytes;
    this.onDropped = onDropped;
  }

  get bytes(): number {
    return this.heldBytes;
  }

  /** Whether `bytes` more can be kept without anything giving way. */
  hasSpaceFor(bytes: number): boolean {
    return this.heldBytes + bytes <= this.maxBytes();
  }

  /** Keeps the segments of these names until the function that is returned is called. */
  pin(names: readonly string[]): () => void {
    for (const name of names) this.pins.set(name, (this.pins.get(name) ?? 0) + 1);
    return () => {
      for (const name of names) {
        const left = (this.pins.get(name) ?? 0) - 1;
        if (left > 0) this.pins.set(name, left);
        else this.pins.delete(name);
      }
      this.makeSpace();
    };
  }

  /** `segment` of `table` has its bytes, and is folded. */
  add(name: string, table: SegmentTable, segment: Segment): void {
    if (this.entries.get(name)?.segment === segment) return;
    this.remove(name);
    const bytes = segment.heldBytes;
    this.entries.set(name, { table, segment, bytes });
    this.heldBytes += bytes;
    this.makeSpace();
  }

  /** Lets go of the oldest segments beyond what may be held. */
  makeSpace(): void {
    const maxBytes = this.maxBytes();
    if (this.heldBytes <= maxBytes) return;
    for (const [name, { table, segment }] of [...this.entries]) {
      if (this.heldBytes <= maxBytes) return;
      if (this.pins.has(name)) continue;
      this.remove(name);
      // Released or emptied since, or being released: then its memory is no business of this cache any more.
      const isStillThere = table.maybe(segment.number) === segment && segment.isRaw && segment.state === 'sealed';
      if (isStillThere) table.dropBytes(segment.number);
      this.onDropped();
    }
  }

  private remove(name: string): void {
    const entry = this.entries.get(name);
    if (entry === undefined) return;
    this.entries.delete(name);
    this.heldBytes -= entry.bytes;
  }
}
