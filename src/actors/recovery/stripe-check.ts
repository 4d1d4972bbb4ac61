/**
 * Checks and repairs this node's shards of one stripe (docs/internals/storage.md). Sealed segments are
 * verified by their checksums, and the local parity shard against the segments that it records.
 *
 * A corrupt segment is dropped immediately, so that no reply is served from it, and is rebuilt from the other nodes. A
 * parity shard is recomputed from all the segments that it records, each fetched or reconstructed and verified by its
 * checksum. The comparison happens in an event-loop iteration in which the shard's contributions are still the same,
 * and a corrupt shard is recreated from the same bytes in that iteration. `refold` folds in the segments that a shard
 * owes in the same way. Recovery owns one instance per group.
 */
import { bytesEqual } from '../../base/bytes.js';
import { asDcacheError } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Paced } from '../../base/paced.js';
import { SEGMENTS_PER_STEP } from '../../base/scheduling/jobs.js';
import type { Contribution } from '../../core/replication/messages.js';
import type { ParityShards } from '../../core/replication/parity-shards.js';
import type { Replica } from '../../core/replication/replica.js';
import { hashBytes } from '../../core/store/segments/byte-hash.js';
import type { SegmentTable } from '../../core/store/segments/segment-table.js';
import type { Segment } from '../../core/store/segments/segment.js';
import type { SegmentRebuilder } from './ports.js';
import type { RebuildScheduler } from './rebuild-scheduler.js';
import { type SegmentSolver, TriedPlans } from './segment-solver.js';
import type { ShardBuffers } from './shard-buffers.js';
import type { ShardFetcher } from './shard-fetcher.js';
import { ShardSet, withOwnShard } from './shard-set.js';

export interface StripeCheckDeps {
  readonly self: NodeId;
  readonly group: number;
  /** The number of data positions. */
  readonly k: number;
  readonly replica: Pick<Replica, 'state' | 'shardsOf' | 'parity' | 'isInSync' | 'primary' | 'resetShard'>;
  /** The codec of the group's erasure code. */
  readonly codec: { fold(position: number, segment: Uint8Array, parityIndex: number, shard: Uint8Array): void };
  readonly fetcher: Pick<ShardFetcher, 'ask'>;
  readonly solver: Pick<SegmentSolver, 'solve'>;
  readonly rebuilder: SegmentRebuilder;
  readonly buffers: ShardBuffers;
  /** The scheduler shared with rebuilds, since memory suffices for only a few at a time. */
  readonly turns: Pick<RebuildScheduler, 'run'>;
  readonly logger: Logger;
}

/**
 * The result for one shard: `right`; `mended`, if it was corrupt and is repaired; `unmended`, if it is corrupt or
 * missing and cannot be rebuilt now; `unchecked`, if too little data is available to tell.
 */
export type Finding = 'right' | 'mended' | 'unmended' | 'unchecked';

export interface StripeFindings {
  /** One finding for each of this node's shards of the stripe. */
  readonly findings: readonly Finding[];
  /** The bytes read for the check. */
  readonly bytes: number;
}

interface Gathered {
  /** The segments by position, omitting those that could not be obtained. */
  readonly segments: ReadonlyMap<number, Uint8Array>;
  readonly hadMismatches: boolean;
}

/** The maximum number of attempts for a shard whose contributions change during the check. */
const MAX_CHECKS = 4;

export class StripeCheck {
  private readonly deps: StripeCheckDeps;

  constructor(deps: StripeCheckDeps) {
    this.deps = deps;
  }

  /**
   * Returns the numbers of the stripes in which this node holds something to check, in ascending order. There are none
   * while it is not in sync.
   */
  *stripes(): Paced<readonly number[]> {
    const { replica } = this.deps;
    if (!replica.isInSync) return [];
    return yield* this.stripesWith(
      (position, segment) => this.isKept(position, segment) || replica.parity?.hasShard(segment.number) === true,
    );
  }

  /** Returns the stripes whose segment this node, as a data holder, should have but lacks. */
  *missingStripes(): Paced<readonly number[]> {
    if (this.deps.replica.parity !== undefined || this.tables.every((table) => !table?.droppedCount)) return [];
    return yield* this.stripesWith((_, { state, isRaw }) => state === 'sealed' && !isRaw);
  }

  private get tables(): readonly (SegmentTable | undefined)[] {
    return Array.from({ length: this.deps.k }, (_, position) => this.deps.replica.state(position)?.store.table);
  }

  private *stripesWith(isWanted: (position: number, segment: Segment) => boolean): Paced<readonly number[]> {
    const { tables } = this;
    const limit = Math.max(...tables.map((table) => table?.limit ?? 0));
    const numbers: number[] = [];
    for (let number = 1; number < limit; number++) {
      if (number % SEGMENTS_PER_STEP === 0) yield;
      const segments = tables.map((table) => table?.maybe(number));
      if (segments.some((segment, position) => segment && isWanted(position, segment))) numbers.push(number);
    }
    return numbers;
  }

  async check(stripe: number): Promise<StripeFindings> {
    const { replica, k } = this.deps;
    const findings: Finding[] = [];
    let bytes = 0;
    for (let position = 0; position < k && replica.isInSync; position++) {
      const segment = replica.state(position)?.store.table.maybe(stripe);
      if (segment === undefined || !this.isKept(position, segment)) continue;
      bytes += segment.length;
      findings.push(await this.checkSegment(position, segment));
    }
    const content = replica.parity?.contentOf(stripe);
    if (content !== undefined && replica.isInSync) {
      bytes += content.shard.sizeBytes * content.checksums.size;
      findings.push(await this.checkParity(stripe));
    }
    return { findings, bytes };
  }

  /**
   * Folds in the segments that the shard of `stripe` owes, as far as they are available now. Resolves with the number
   * of bytes folded.
   */
  async foldMissing(stripe: number): Promise<number> {
    const { replica } = this.deps;
    const owed = replica.parity?.owedAt(stripe) ?? [];
    return this.gather(stripe, owed, ({ segments }) => {
      let bytes = 0;
      for (const { position, checksum } of owed) {
        const segment = segments.get(position);
        if (segment !== undefined && replica.parity?.refold(position, stripe, segment, checksum) === true)
          bytes += segment.length;
      }
      return bytes;
    });
  }

  /** Returns whether the segment is sealed and this node either owns it or keeps it raw although it has folded it. */
  private isKept(position: number, { number, state, checksum, isRaw }: Segment): boolean {
    const { replica } = this.deps;
    if (state !== 'sealed' || replica.primary(position) === undefined) return false;
    // An acting primary may take back a seal that is not committed, for which it needs the bytes.
    return replica.parity === undefined || (isRaw && replica.parity.has(position, number, checksum));
  }

  private async checkSegment(position: number, segment: Segment): Promise<Finding> {
    const { replica, group, logger, rebuilder } = this.deps;
    const { number, checksum } = segment;
    const table = replica.state(position)?.store.table;
    if (table?.maybe(number) !== segment) return 'unchecked';
    if (segment.isRaw) {
      if (hashBytes(segment.bytes, segment.length, 0) === checksum) return 'right';
      logger.warn({ group, position, stripe: number }, 'a segment is corrupt');
      table.dropBytes(number);
      // The raw bytes were only a cache of what the parity shards contain.
      if (replica.parity?.has(position, number, checksum) === true) return 'mended';
    }
    try {
      await rebuilder.rebuild(position, [number], 'background');
    } catch (error) {
      logger.error(
        { group, position, stripe: number, ...errorFields(asDcacheError(error)) },
        'a corrupt segment could not be repaired',
      );
      return 'unmended';
    }
    logger.info({ group, position, stripe: number }, 'repaired a corrupt segment');
    return 'mended';
  }

  private async checkParity(stripe: number): Promise<Finding> {
    const { replica } = this.deps;
    const { parity } = replica;
    for (let attempt = 0; attempt < MAX_CHECKS && parity !== undefined && replica.isInSync; attempt++) {
      const contributions = parity.contributions(stripe);
      const finding = await this.gather(stripe, contributions, (gathered) => {
        if (!parity.isWhole(stripe)) return 'unchecked';
        // The stored copy was damaged, which has reset the shard.
        if (!parity.hasShard(stripe) && parity.owedAt(stripe).length > 0)
          return this.refold(stripe, contributions, gathered);
        if (!sameContributions(contributions, parity.contributions(stripe))) return undefined;
        return this.verifyParity(stripe, parity, contributions, gathered);
      });
      if (finding !== undefined) return finding;
    }
    return 'unchecked';
  }

  /** @param contributions The shard's current contributions. */
  private verifyParity(
    stripe: number,
    parity: ParityShards,
    contributions: readonly Contribution[],
    gathered: Gathered,
  ): Finding {
    const { replica, group, logger } = this.deps;
    const { segments, hadMismatches } = gathered;
    if (segments.size < contributions.length) return hadMismatches ? 'unmended' : 'unchecked';
    const shard = parity.shard(stripe);
    if (shard === undefined || this.isParityOf(shard, segments, parity.parityIndex)) return 'right';
    logger.warn({ group, stripe, parity: parity.parityIndex }, 'a parity shard is corrupt: recomputing it');
    replica.resetShard(stripe);
    return this.refold(stripe, contributions, gathered);
  }

  private refold(stripe: number, contributions: readonly Contribution[], { segments }: Gathered): Finding {
    const { replica } = this.deps;
    for (const { position, checksum } of contributions) {
      const bytes = segments.get(position);
      if (bytes !== undefined) replica.parity?.refold(position, stripe, bytes, checksum);
    }
    return segments.size < contributions.length ? 'unmended' : 'mended';
  }

  /**
   * Fetches the wanted segments of the stripe in one round of requests and lends them to `use`, with the local
   * parity shard in memory if possible. Resolves with its result.
   */
  private gather<Result>(
    stripe: number,
    wanted: readonly Contribution[],
    use: (gathered: Gathered) => Result,
  ): Promise<Result> {
    return withOwnShard(this.deps.replica.parity, stripe, () => this.gatherNow(stripe, wanted, use));
  }

  private async gatherNow<Result>(
    stripe: number,
    wanted: readonly Contribution[],
    use: (gathered: Gathered) => Result,
  ): Promise<Result> {
    const { replica, fetcher, solver, turns, self, k, buffers } = this.deps;
    const segments = new Map<number, Uint8Array>();
    const tried = new Map<number, TriedPlans>();
    const lengths = new Map<number, number>();
    for (let position = 0; position < k; position++) {
      const segment = replica.state(position)?.store.table.maybe(stripe);
      if (segment !== undefined) lengths.set(position, segment.length);
    }
    const sizeBytes = replica.state(0)?.store.table.layout.sizeBytes(stripe);
    if (!replica.isInSync || sizeBytes === undefined || wanted.length === 0)
      return use({ segments, hadMismatches: false });
    const view = new ShardSet(sizeBytes, replica.shardsOf(stripe), self, buffers);
    let wrong = 0;
    const attempt = async (): Promise<true | undefined> => {
      for (const { position, checksum } of wanted) {
        const length = lengths.get(position);
        if (segments.has(position) || length === undefined) continue;
        const plans = tried.get(position) ?? new TriedPlans('background');
        tried.set(position, plans);
        const before = plans.wrong.size;
        const bytes = await solver.solve(view, { position, number: stripe, checksum, length }, plans);
        if (bytes !== undefined) segments.set(position, bytes);
        else wrong += plans.wrong.size - before;
      }
      return segments.size === wanted.length ? true : undefined;
    };
    try {
      await turns.run(async () => void (await fetcher.ask(stripe, view, attempt)), 'background', true).done;
      // The shard may have left memory again.
      const lend = (): Promise<Result> =>
        new Promise((resolve) => resolve(use({ segments, hadMismatches: wrong > 0 })));
      return await withOwnShard(replica.parity, stripe, lend);
    } finally {
      view.release();
    }
  }

  private isParityOf(shard: Uint8Array, segments: ReadonlyMap<number, Uint8Array>, parityIndex: number): boolean {
    const expected = new Uint8Array(shard.length);
    const segment = new Uint8Array(shard.length);
    for (const [position, bytes] of segments) {
      segment.set(bytes);
      segment.fill(0, bytes.length);
      this.deps.codec.fold(position, segment, parityIndex, expected);
    }
    return bytesEqual(expected, shard);
  }
}

function sameContributions(a: readonly Contribution[], b: readonly Contribution[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ position, checksum }, i) => {
      return b[i]?.position === position && b[i].checksum === checksum;
    })
  );
}
