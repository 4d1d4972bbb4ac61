/**
 * Decodes ranges of the segments that this node has folded, and serves the terms for other nodes' ranges
 * (docs/internals/recovery.md, I58). There is one instance per group.
 *
 * An attempt takes the term of the local parity shard as it is at its start, and names the other shards by the checksums that it
 * records at that moment, so later folds do not affect it. The requests of one event-loop iteration share a message per
 * holder. If a holder is slow or has another shard, a second attempt without it runs beside the first. A read that
 * these cannot finish fails, and the caller rebuilds the whole segment, which also finds corrupt shards.
 */
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { type Group, type GroupMember, sameMember } from '../../core/cluster/map/cluster-map.js';
import { type ErasureCode, hasPosition, type PositionSet, withPosition } from '../../core/erasure/erasure-code.js';
import { xorWords } from '../../core/erasure/xor-words.js';
import { addTerm, isVerified, planRange, type RangeSource } from '../../core/recovery/range-code.js';
import { MAX_REPLY_WORDS, replyWords, TERM_HEADER_WORDS } from '../../core/replication/codecs/range-codec.js';
import type { DataMessage, RangeReply, RangeRequest, ShardRange } from '../../core/replication/messages.js';
import type { Replica } from '../../core/replication/replica.js';
import type { PartitionStore } from '../../core/store/segments/partition-store.js';
import type { Segment } from '../../core/store/segments/segment.js';
import { readTerm } from './shard-terms.js';

/** After this time without a reply, other shards are tried. */
const SLOW_MS = 100;
/** After this time a request counts as lost. A slow holder is avoided for as long, unless it replies. */
const LOST_MS = 1_000;
const MAX_PLANS = 1_024;

export interface RangeReadsDeps {
  readonly self: GroupMember;
  readonly group: number;
  readonly code: ErasureCode;
  readonly replica: Pick<Replica, 'state' | 'parity'>;
  readonly scheduler: Scheduler;
  send(to: GroupMember['nodeId'], message: DataMessage): void;
  onReceived(bytes: number): void;
}

/** The verified words, which the caller owns, or why there are none. */
export type RangeOutcome = Int32Array | 'unavailable' | 'wrong';

interface Read {
  readonly position: number;
  readonly segment: Segment;
  readonly from: number;
  readonly words: number;
  /** Undefined once it has been called. */
  done: ((outcome: RangeOutcome) => void) | undefined;
  /** The shards that were slow or refused. Each further attempt adds one, which bounds their number. */
  excluded: PositionSet;
  runningAttempts: number;
}

interface Attempt {
  readonly read: Read;
  readonly decoded: Int32Array;
  /** One piece for each packet that the range overlaps. */
  readonly pieces: Piece[];
  /** It has one more while the attempt is being started. */
  missingTerms: number;
  hasFailed: boolean;
}

interface Piece {
  readonly attempt: Attempt;
  /** The offset in the range. */
  readonly at: number;
  readonly words: number;
  margins: number;
}

/** One request to one holder. `ranges` and `pieces` correspond. */
interface Batch {
  readonly to: GroupMember;
  readonly position: number;
  readonly ranges: ShardRange[];
  readonly pieces: Piece[];
  replyWords: number;
  sentAtMs: number;
}

export class RangeReads {
  private readonly deps: RangeReadsDeps;
  /** The other in-sync members, by shard position. */
  private holders: readonly (GroupMember | undefined)[] = [];
  private inSync: PositionSet = 0;
  private slow: PositionSet = 0;
  private slowUntilMs = 0;
  private readonly plans = new Map<string, readonly RangeSource[] | undefined>();
  private unsent: Batch[] = [];
  private readonly sent = new Map<number, Batch>();
  private nextRequestId = 1;
  private cancelTimer: (() => void) | undefined;

  constructor(deps: RangeReadsDeps) {
    this.deps = deps;
  }

  onMap({ holders, inSync }: Group): void {
    const { self } = this.deps;
    this.setHolders(holders.map((id) => inSync.find(({ nodeId }) => nodeId === id && nodeId !== self.nodeId)));
  }

  stop(): void {
    this.setHolders([]);
    this.cancelTimer?.();
  }

  /** Returns whether ranges of the segment can be decoded and verified here. */
  canRead(position: number, { number, checksum, lineSums }: Segment): boolean {
    const { deps } = this;
    return lineSums !== undefined && deps.replica.parity?.has(position, number, checksum) === true;
  }

  /** Decodes `bytes` from `offset`, both multiples of 4. `done` is called once, possibly before this returns. */
  read(position: number, segment: Segment, offset: number, bytes: number, done: (outcome: RangeOutcome) => void): void {
    const read: Read = {
      position,
      segment,
      from: offset >>> 2,
      words: bytes >>> 2,
      done,
      excluded: 0,
      runningAttempts: 0,
    };
    if (this.slow !== 0 && this.deps.scheduler.nowMs() >= this.slowUntilMs) this.slow = 0;
    if (!this.tryAttempt(read)) finish(read, 'unavailable');
  }

  /** Waits only for the disk, so that a read on another node never waits for entries to be applied here. */
  onRequest(from: GroupMember, { group, requestId, position, ranges }: RangeRequest): void {
    const { replica, code } = this.deps;
    const store = position < code.k ? replica.state(position)?.store : undefined;
    const parity = replica.parity?.parityIndex === position - code.k ? replica.parity : undefined;
    const terms = new Int32Array(replyWords(ranges));
    let missingTerms = 1;
    const onDone = (): void => {
      if (--missingTerms === 0) this.deps.send(from.nodeId, { type: 'range-reply', group, requestId, terms });
    };
    let next = 0;
    for (const range of ranges) {
      const head = next;
      const at = head + TERM_HEADER_WORDS;
      next = at + range.words;
      const segment = store && dataShardOf(store, range);
      const content = parity?.contentOf(range.stripe);
      if (segment !== undefined && segment.checksum === range.checksum) {
        terms[head] = 1;
        terms[head + 1] = addTerm(segment.words, this.packetWords(segment), range, terms, at);
      } else if (parity !== undefined && content?.checksum === range.checksum) {
        const { shard } = content;
        missingTerms++;
        readTerm(parity.cache.reader, shard, this.packetWords(shard), range, { target: terms, at }, (margins) => {
          terms[head] = margins === undefined ? 0 : 1;
          terms[head + 1] = margins ?? 0;
          onDone();
        });
      }
    }
    onDone();
  }

  onReply(from: GroupMember, { requestId, terms }: RangeReply): void {
    const batch = this.sent.get(requestId);
    if (batch === undefined || !sameMember(batch.to, from) || terms.length !== batch.replyWords) return;
    this.sent.delete(requestId);
    this.slow &= ~(1 << batch.position);
    this.deps.onReceived(terms.byteLength);
    let at = 0;
    for (const piece of batch.pieces) {
      const { attempt } = piece;
      if (terms[at] === 0) this.fail(attempt, batch.position);
      else {
        piece.margins ^= terms[at + 1] ?? 0;
        xorWords(terms, at + TERM_HEADER_WORDS, piece.words, attempt.decoded, piece.at);
        if (--attempt.missingTerms === 0) complete(attempt);
      }
      at += TERM_HEADER_WORDS + piece.words;
    }
  }

  private packetWords({ sizeBytes }: Pick<Segment, 'sizeBytes'>): number {
    return ((sizeBytes >>> 2) / this.deps.code.packetsPerShard) | 0;
  }

  /** Returns false if the shards that are left do not determine the range. */
  private tryAttempt(read: Read): boolean {
    const { parity } = this.deps.replica;
    const { segment, from } = read;
    const shard = parity?.contentOf(segment.number);
    if (parity === undefined || shard?.checksums.get(read.position) !== segment.checksum) return false;
    const own = this.deps.code.k + parity.parityIndex;
    const usable = this.inSync & ~read.excluded;
    const sources =
      this.plan(read.position, own, shard.positions, usable & ~this.slow) ??
      this.plan(read.position, own, shard.positions, usable);
    if (sources === undefined) return false;
    const decoded = new Int32Array(read.words);
    const attempt: Attempt = { read, decoded, pieces: [], missingTerms: 1, hasFailed: false };
    const packetWords = this.packetWords(segment);
    read.runningAttempts++;
    for (let at = 0; at < read.words;) {
      const column = (from + at) % packetWords;
      const words = Math.min(read.words - at, packetWords - column);
      const piece: Piece = { attempt, at, words, margins: 0 };
      attempt.pieces.push(piece);
      for (const { position, masks } of sources) {
        const mask = masks[(from + at - column) / packetWords] ?? 0;
        const checksum = shard.checksums.get(position) ?? shard.checksum;
        const range: ShardRange = { stripe: segment.number, checksum, mask, column, words };
        const holder = this.holders[position];
        if (position === own) {
          attempt.missingTerms++;
          readTerm(parity.cache.reader, shard.shard, packetWords, range, { target: decoded, at }, (margins) => {
            if (margins === undefined) return this.fail(attempt, own);
            piece.margins ^= margins;
            if (--attempt.missingTerms === 0) complete(attempt);
          });
        } else if (holder !== undefined) this.enqueue(holder, position, range, piece);
      }
      at += words;
    }
    if (--attempt.missingTerms === 0) complete(attempt);
    return true;
  }

  private plan(
    wanted: number,
    own: number,
    folded: PositionSet,
    available: PositionSet,
  ): readonly RangeSource[] | undefined {
    const name = `${wanted} ${own} ${folded} ${available}`;
    const known = this.plans.get(name);
    if (known !== undefined || this.plans.has(name)) return known;
    if (this.plans.size === MAX_PLANS) this.plans.clear();
    const sources = planRange(this.deps.code, wanted, own, folded, available);
    this.plans.set(name, sources);
    return sources;
  }

  private enqueue(to: GroupMember, position: number, range: ShardRange, piece: Piece): void {
    const words = TERM_HEADER_WORDS + range.words;
    let batch = this.unsent.findLast((other) => other.to === to);
    if (batch === undefined || batch.replyWords + words > MAX_REPLY_WORDS) {
      batch = { to, position, ranges: [], pieces: [], replyWords: 0, sentAtMs: 0 };
      if (this.unsent.push(batch) === 1) this.deps.scheduler.whenBatched(this.flush);
    }
    batch.ranges.push(range);
    batch.pieces.push(piece);
    batch.replyWords += words;
    piece.attempt.missingTerms++;
  }

  private readonly flush = (): void => {
    const { group, scheduler } = this.deps;
    const nowMs = scheduler.nowMs();
    for (const batch of this.unsent.splice(0)) {
      const { to, position, ranges } = batch;
      if (!this.isCurrent(batch)) {
        this.abandon(batch);
        continue;
      }
      const requestId = this.nextRequestId++;
      batch.sentAtMs = nowMs;
      this.sent.set(requestId, batch);
      this.deps.send(to.nodeId, { type: 'range-request', group, requestId, position, ranges });
      this.cancelTimer ??= scheduler.after(SLOW_MS, this.onTimer);
    }
  };

  private readonly onTimer = (): void => {
    const { scheduler } = this.deps;
    const nowMs = scheduler.nowMs();
    for (const [requestId, batch] of this.sent) {
      if (nowMs - batch.sentAtMs < SLOW_MS) break;
      this.slow = withPosition(this.slow, batch.position);
      this.slowUntilMs = nowMs + LOST_MS;
      for (const { attempt } of batch.pieces) this.attemptWithout(attempt.read, batch.position);
      if (nowMs - batch.sentAtMs < LOST_MS) continue;
      this.sent.delete(requestId);
      this.abandon(batch);
    }
    this.cancelTimer = this.sent.size > 0 ? scheduler.after(SLOW_MS / 2, this.onTimer) : undefined;
  };

  private setHolders(holders: readonly (GroupMember | undefined)[]): void {
    this.holders = holders;
    this.inSync = holders.reduce((set, holder, at) => (holder === undefined ? set : withPosition(set, at)), 0);
    for (const [requestId, batch] of this.sent) {
      if (this.isCurrent(batch)) continue;
      this.sent.delete(requestId);
      this.abandon(batch);
    }
  }

  private isCurrent({ to, position }: Batch): boolean {
    const holder = this.holders[position];
    return holder !== undefined && sameMember(holder, to);
  }

  private abandon({ pieces, position }: Batch): void {
    for (const { attempt } of pieces) this.fail(attempt, position);
  }

  private fail(attempt: Attempt, position: number): void {
    if (attempt.hasFailed) return;
    attempt.hasFailed = true;
    const { read } = attempt;
    this.attemptWithout(read, position);
    if (--read.runningAttempts === 0) finish(read, 'unavailable');
  }

  private attemptWithout(read: Read, position: number): void {
    if (read.done === undefined || hasPosition(read.excluded, position)) return;
    read.excluded = withPosition(read.excluded, position);
    this.tryAttempt(read);
  }
}

/** Returns the local segment of a range's stripe, or its predecessor if the range names that (I156 a). */
export function dataShardOf(
  { table, predecessors }: PartitionStore,
  { stripe, checksum }: Pick<ShardRange, 'stripe' | 'checksum'>,
): Pick<Segment, 'words' | 'sizeBytes' | 'checksum'> | undefined {
  const predecessor = predecessors.get(stripe);
  if (predecessor?.segment.checksum === checksum)
    return { words: predecessor.words, sizeBytes: predecessor.segment.sizeBytes, checksum };
  const segment = table.maybe(stripe);
  return segment?.isRaw === true && segment.isShard ? segment : undefined;
}

function complete({ read, decoded, pieces }: Attempt): void {
  const sums = read.segment.lineSums;
  if (sums === undefined) return finish(read, 'unavailable');
  const isRight = pieces.every(({ at, words, margins }) =>
    isVerified(sums, read.from + at, words, margins, decoded, at),
  );
  finish(read, isRight ? decoded : 'wrong');
}

function finish(read: Read, outcome: RangeOutcome): void {
  const { done } = read;
  read.done = undefined;
  done?.(outcome);
}
