/**
 * Restores the bytes of sealed segments that this node has folded or lost, from the stripe's shards on the group's
 * other in-sync nodes (docs/internals/replication.md, I10). It queries all of them (shard-fetcher.ts) and uses the
 * first sufficient set of replies (segment-solver.ts). If the replies do not determine the segment, it retries after a
 * pause and reads everything again, since stripes change meanwhile.
 *
 * The store receives the bytes only if it still lacks that same segment. They remain cached while memory allows
 * (rebuilt-cache.ts). Callers that need the same segment share a rebuild. Few rebuilds run concurrently, and urgent ones
 * go first. Recovery owns one instance per group. Requests usually need only single records (record-reads.ts).
 */
import { DcacheError } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { SEGMENTS_PER_STEP } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { Replica } from '../../core/replication/replica.js';
import type { Segment } from '../../core/store/segments/segment.js';
import type { SegmentRebuilder } from './ports.js';
import type { RebuildPriority, RebuildScheduler, RebuildPermit } from './rebuild-scheduler.js';
import { RebuiltCache } from './rebuilt-cache.js';
import { type SegmentSolver, TriedPlans } from './segment-solver.js';
import type { ShardBuffers } from './shard-buffers.js';
import type { ShardFetcher } from './shard-fetcher.js';
import { ShardSet, withOwnShard } from './shard-set.js';

export interface DegradedReadsDeps {
  readonly self: NodeId;
  readonly group: number;
  /** The number of data positions, which is the number of shards needed to rebuild a segment. */
  readonly k: number;
  readonly replica: Pick<Replica, 'state' | 'shardsOf' | 'parity' | 'epoch' | 'onStoreChanged'>;
  readonly fetcher: ShardFetcher;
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
  onRebuildFailed?(position: number, segment: Segment): void;
  /** Returns the error if retrying is futile, because too few members are up and there is no failover. */
  fatalError?(): DcacheError | undefined;
}

const REBUILD_TIMEOUT_MS = 5_000;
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
  readonly cache: RebuiltCache;
  private readonly inProgress = new Map<string, RebuildPermit>();
  /** The segment number at which `adoptFolded` continues, by position. */
  private readonly adoptFrom = new Map<number, number>();

  constructor(deps: DegradedReadsDeps) {
    this.deps = deps;
    const { memory, cacheBytes, replica } = deps;
    this.cache = new RebuiltCache(memory, cacheBytes ?? (() => REBUILT_BYTES), () => replica.onStoreChanged());
  }

  /** Whether any rebuild is being waited for. */
  get isBusy(): boolean {
    return this.inProgress.size > 0;
  }

  /** Returns whether a segment of this size can be cached without evicting another. */
  canCache(bytes: number): boolean {
    return this.cache.hasSpaceFor(bytes);
  }

  /**
   * Adds the segments that this node has sealed and folded as acting primary to the cache, so that they can be evicted
   * too. Each call examines the next few, in rotation.
   */
  adoptFolded(position: number): void {
    const { replica } = this.deps;
    const { parity } = replica;
    const table = replica.state(position)?.store.table;
    if (table === undefined || parity === undefined) return;
    const from = this.adoptFrom.get(position) ?? 1;
    const end = Math.min(from + SEGMENTS_PER_STEP, table.limit);
    this.adoptFrom.set(position, end < table.limit ? end : 1);
    for (let number = from; number < end; number++) {
      const segment = table.maybe(number);
      if (segment?.state !== 'sealed' || !segment.isRaw || !parity.has(position, number, segment.checksum)) continue;
      this.cache.add(table, segment);
    }
    this.cache.makeSpace();
  }

  async rebuild(position: number, numbers: readonly number[], priority: RebuildPriority = 'urgent'): Promise<void> {
    const table = this.deps.replica.state(position)?.store.table;
    const unpin = this.cache.pin(numbers.flatMap((number) => table?.maybe(number) ?? []));
    try {
      const missing = numbers.filter((number) => this.missing(position, number) !== undefined);
      await Promise.all(missing.map((number) => this.shared(position, number, priority)));
    } finally {
      // The waiting requests use the segment within this iteration.
      this.deps.scheduler.nextIteration(unpin);
    }
  }

  /**
   * Runs one round of shard requests to find out whether the segment can be rebuilt, and rebuilds it if so.
   * @param isHeld Returns whether the holder of a data position is in sync, so that its segments will be available
   *   eventually.
   */
  async checkRecoverable(position: number, number: number, isHeld: (position: number) => boolean): Promise<Verdict> {
    const segment = this.missing(position, number);
    if (segment === undefined) return 'here';
    const { replica, fetcher } = this.deps;
    const { epoch } = replica;
    const answered = new Set<NodeId>();
    const haveAll = (): boolean => fetcher.isAnsweredBy(answered);
    const tried = new TriedPlans('background');
    return this.withView(segment, async (view, hasOwnShard) => {
      const solve = this.attempt(position, segment, view, tried);
      const found = await fetcher.ask(
        number,
        view,
        async () => (await solve()) ?? (haveAll() && !tried.hasFailed ? 'not determined' : undefined),
        (from, peerEpoch) => {
          if (peerEpoch === epoch) answered.add(from.nodeId);
        },
      );
      if (found instanceof Uint8Array) this.giveBack(position, segment, found);
      if (this.missing(position, number) !== segment) return 'here';
      if (!hasOwnShard) return 'unclear';
      const mayBeKnown = view.recorded.some(
        (other) => other.position !== position && isHeld(other.position) && !view.bytesOf(other),
      );
      if (view.hasDisagreement({ position, checksum: segment.checksum })) return 'unclear';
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
    const { done, prioritize } = this.deps.turns.run((started) => this.persist(position, number, started), priority);
    const permit = { done: done.finally(() => this.inProgress.delete(name)), prioritize };
    this.inProgress.set(name, permit);
    return permit.done;
  }

  /** Retries until the segment is rebuilt or no longer needed. */
  private async persist(position: number, number: number, priority: RebuildPriority): Promise<void> {
    const { fetcher, scheduler, group } = this.deps;
    const startedAtMs = scheduler.nowMs();
    for (;;) {
      const segment = this.missing(position, number);
      if (segment === undefined) return;
      if (fetcher.isStopped) throw new DcacheError('SHUTTING_DOWN', 'this node is stopping; try another node');
      if ((await this.ask(position, segment, priority)) === 'done') return;
      const fatalError = this.deps.fatalError?.();
      if (fatalError !== undefined) throw fatalError;
      if (scheduler.nowMs() - startedAtMs >= REBUILD_TIMEOUT_MS) {
        this.deps.onRebuildFailed?.(position, segment);
        const message = `the ${fetcher.members + 1} in-sync nodes of group ${group} have too few shards of stripe ${number}`;
        const remedy = 'if this persists, `dcache cluster recover --explain` shows what to do';
        throw new DcacheError('ECC_UNDECODABLE', `${message}, or it is corrupt; try again in a moment, and ${remedy}`);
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
    const { fetcher, k } = this.deps;
    return this.withView(segment, async (view) => {
      const { data, parities } = view.offers;
      const firstWaveSize = Math.max(1, k - data.length - parities.length);
      const attempt = this.attempt(position, segment, view, new TriedPlans(priority));
      const bytes = await fetcher.ask(segment.number, view, attempt, () => undefined, firstWaveSize);
      if (bytes === undefined) return 'undetermined';
      this.giveBack(position, segment, bytes);
      return 'done';
    });
  }

  /** Lends `use` the local shards of the stripe, to which remote shards can be added, until it settles. */
  private withView<Result>(
    { number, sizeBytes }: Segment,
    use: (view: ShardSet, hasOwnShard: boolean) => Promise<Result>,
  ): Promise<Result> {
    const { replica, self, buffers } = this.deps;
    return withOwnShard(replica.parity, number, async (hasOwnShard) => {
      const view = new ShardSet(sizeBytes, replica.shardsOf(number), self, buffers);
      try {
        return await use(view, hasOwnShard);
      } finally {
        view.release();
      }
    });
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
    // The segment may have been released, or the role lost, while the codec ran.
    if (store?.table.maybe(number) !== segment || this.missing(position, number) === undefined) return;
    store.restoreBytes(number, bytes);
    this.deps.onRebuilt?.();
    replica.parity?.refold(position, number, bytes, checksum);
    // At a data holder the segment is its shard, and is kept.
    if (replica.parity === undefined) return;
    this.cache.add(store.table, segment);
    this.cache.makeSpace();
  }
}
