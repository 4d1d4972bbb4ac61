/**
 * Restores the bytes of sealed segments that this node has folded or lost, from the stripe's shards on the group's
 * other in-sync nodes (docs/internals/replication.md, I10). It queries all of them (shard-fetcher.ts) and uses the
 * first sufficient set of replies (segment-solver.ts). If the replies do not determine the segment, it retries after a
 * pause and reads everything again, since stripes change meanwhile.
 *
 * The store receives the bytes only if it still lacks that same segment. They remain cached within a budget, and the
 * oldest are evicted first, except those that a request is waiting for. Requests for one segment share a rebuild. Few
 * rebuilds run concurrently, and urgent ones go first. Recovery owns one instance per group.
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
  /** The number of data positions, which is the number of shards needed to rebuild a segment. */
  readonly k: number;
  readonly replica: Pick<Replica, 'state' | 'shardsOf' | 'parity' | 'epoch' | 'onStoreChanged'>;
  readonly questions: ShardFetcher;
  readonly solver: Pick<SegmentSolver, 'solve'>;
  readonly scheduler: Scheduler;
  /** Returns the current budget for cached rebuilt segments, subject to available memory. Defaults to 64 MiB. */
  readonly cacheBytes?: () => number;
  readonly memory: NodeMemory;
  readonly buffers: ShardBuffers;
  readonly turns: RebuildScheduler;
  /** A segment has been rebuilt. */
  onRebuilt?(): void;
  /** Called when the in-sync nodes have failed for a while to rebuild the segment, so it may be lost. */
  onGivenUp?(position: number, segment: Segment): void;
  /** Returns the error if retrying is futile, because too few members are up and there is no failover. */
  hopeless?(): DcacheError | undefined;
}

const GIVE_UP_MS = 5_000;
/** The default budget per group for cached rebuilt segments. */
export const REBUILT_BYTES = 64 * 1024 * 1024;

type Outcome = 'done' | 'undetermined';

/**
 * The verdict on a sealed segment whose bytes were not local. `undecodable` means that all members have replied in this
 * epoch, that their shards do not determine the segment, and that every node that could add more is out of sync.
 * `unclear` means that the caller should retry.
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

  /** Whether any rebuild is being waited for. */
  get isBusy(): boolean {
    return this.inProgress.size > 0;
  }

  /** Returns whether a segment of this size can be cached without evicting another. */
  mayKeep(bytes: number): boolean {
    return this.cache.hasSpaceFor(bytes) && this.deps.memory.hasSpareMemory(bytes);
  }

  /**
   * Adds the segments that this node has sealed and folded as acting primary to the cache, so that they can be evicted
   * too.
   */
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
   * Runs one round of shard requests to find out whether the segment can be rebuilt, and rebuilds it if so.
   * @param isHeld Returns whether the holder of a data position is in sync, so that its segments will be available
   *   eventually.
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

  /** Retries until the segment is rebuilt or no longer needed. */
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

  /**
   * Returns the segment if it is still sealed and its bytes are missing locally, because they were folded and dropped
   * or found corrupt.
   */
  private missing(position: number, number: number): Segment | undefined {
    const segment = this.deps.replica.state(position)?.store.table.maybe(number);
    return segment?.state === 'sealed' && !segment.isRaw ? segment : undefined;
  }

  /** Runs one round, collecting shards from all members until the segment can be decoded. */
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

  /** Lends `use` the local shards of the stripe, to which remote shards can be added, until it settles. */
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

  /**
   * Returns a function to call whenever `view` has grown. It resolves with the segment's bytes once they can be
   * decoded.
   */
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

  /** @param bytes The rebuilt bytes, which are copied. */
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
 * A cache of the raw segments that an acting primary could do without because it has folded them: those that it has
 * rebuilt or sealed itself. It evicts the oldest first to stay within a budget. The bytes live in the store, and
 * eviction drops them there. A segment that a request is waiting for is never evicted, even over budget, because a
 * large value needs all of its segments.
 */
class RebuiltCache {
  private readonly maxBytes: () => number;
  private readonly onDropped: () => void;
  private readonly entries = new Map<string, Rebuilt>();
  private readonly pins = new Map<string, number>();
  private heldBytes = 0;

  /**
   * @param maxBytes Returns the current capacity.
   * @param onDropped Called when segment bytes have been dropped from a store.
   */
  constructor(maxBytes: () => number, onDropped: () => void) {
    this.maxBytes = maxBytes;
    this.onDropped = onDropped;
  }

  get bytes(): number {
    return this.heldBytes;
  }

  /** Returns whether another `bytes` fit without evicting anything. */
  hasSpaceFor(bytes: number): boolean {
    return this.heldBytes + bytes <= this.maxBytes();
  }

  /** Pins the named segments until the returned function is called. */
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

  /** Adds `segment` of `table`, which must have its bytes and be folded. */
  add(name: string, table: SegmentTable, segment: Segment): void {
    if (this.entries.get(name)?.segment === segment) return;
    this.remove(name);
    const bytes = segment.heldBytes;
    this.entries.set(name, { table, segment, bytes });
    this.heldBytes += bytes;
    this.makeSpace();
  }

  /** Evicts the oldest segments until the cache is within its capacity. */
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
