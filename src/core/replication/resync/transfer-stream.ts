/**
 * The primary's side of a learner's stream (docs/internals/recovery.md, I12). It first sends the list of sealed
 * segments together with the open ones, cut at one index. Once the learner has reported which segments it retains, it
 * sends one sealed segment after another between the Appends: first the facts of the retained ones, then the others
 * with their bytes. A stream is never resumed. If any part may have been lost, the learner rejoins under a new
 * joinIndex and gets a new stream, in which the segments that it has installed count as retained.
 *
 * If the learner has offered its retained state, the stream replays the backlog instead of segments (replay.ts).
 *
 * A frame is cut from the newest state, at the last index, and is held until that index is committed. It is sent after
 * all entries up to its index and before any Append with a larger commit index. The learner can therefore apply its log
 * exactly to that index and then install the frame.
 */
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import type { GroupMember, PartitionName } from '../../cluster/map/cluster-map.js';
import type { PartitionStore } from '../../store/segments/partition-store.js';
import { liveRecords } from '../../store/segments/restore-segments.js';
import type { Segment } from '../../store/segments/segment.js';
import { copyOfSegment, metadataOf, imageOf, type SegmentImage } from '../../store/segments/segment-image.js';
import { encodeHeader, type EntryHeader } from '../codecs/entry-codec.js';
import type {
  LogPoint,
  TransferBegin,
  TransferResume,
  TransferMetadata,
  TransferRetained,
  TransferSegment,
  TransferAck,
  TransferVerify,
} from '../messages.js';
import type { PartitionLog } from '../partition-log.js';
import { runningDigest } from '../partition-state.js';
import type { QueuedSegment } from './link-queue.js';
import { BacklogReplay } from './replay.js';
import type { StreamFlow } from './transfer-pace.js';
import { UnsentSegments } from './unsent-segments.js';

export type TransferMessage = TransferBegin | TransferResume | TransferSegment | TransferMetadata | TransferVerify;

/**
 * The delay after which a silent learner is probed. Its replies use another connection and may be lost while this one
 * is intact.
 */
const PROBE_MS = 200;
/** The number of segments without local bytes whose rebuild is requested at a time. */
const REBUILDS_AHEAD = 8;

interface Cut {
  /** Undefined while the cut waits for its index to be committed. */
  sent: QueuedSegment | undefined;
  readonly linkBytes: number;
  readonly length: number;
  /** The number of verification requests before it. */
  readonly askedBefore: number;
  readonly isKept: boolean;
  readonly unpin: () => void;
}

export class TransferStream {
  readonly joinIndex: number;
  /** While it is set, no segment is cut whose bytes the learner lacks. */
  isPaused = false;
  private readonly name: PartitionName;
  private state: 'opening' | 'listing' | 'sending' | 'verifying' | 'complete' | 'broken' = 'opening';
  /** The frames that are cut but not sent, in ascending index order; at most maxTransferSegments + 1. */
  private held: TransferMessage[] = [];
  private remaining = new UnsentSegments([]);
  /** The form of the segments that the learner already has. Nothing is cut before it has reported them. */
  private keptForm: TransferRetained['form'] | undefined;
  private replay: BacklogReplay | undefined;
  /** The segments that are cut but not yet confirmed by the learner, by number. Their bytes stay pinned until then. */
  private readonly unacknowledged = new Map<number, Cut>();
  private readonly flow: StreamFlow;
  private doneBytes = 0;
  private keptBytes = 0;
  /**
   * The outstanding completeness check, during which nothing is cut. The digest is the expected reply if everything has
   * been sent.
   */
  private verification: { readonly index: number; readonly digest: number } | undefined;
  /**
   * The number of verification requests, and a lower bound of those answered or lost. Repeated requests may have the same
   * index, so only these counts tell whether a reply is older than a segment.
   */
  private asked = 0;
  private answered = 0;
  /** The highest index at which a frame was cut. */
  private lastCut = 0;
  /** The last time that something was sent or received. */
  private activeAtMs = -Infinity;

  /** @param flow The stream's flow, which it releases when it breaks. */
  constructor(name: PartitionName, joinIndex: number, flow: StreamFlow) {
    this.name = name;
    this.joinIndex = joinIndex;
    this.flow = flow;
  }

  get isBroken(): boolean {
    return this.state === 'broken';
  }

  /** Whether the stream has begun. Entries are sent from the index of its start on. */
  get hasStarted(): boolean {
    return this.state !== 'opening' && this.state !== 'broken';
  }

  /** Whether the start of the stream has been sent, so that Appends may follow. */
  get isStartSent(): boolean {
    return this.hasStarted && !isStart(this.held[0]);
  }

  /** Whether the learner continues from its retained state. */
  get isReplay(): boolean {
    return this.replay !== undefined;
  }

  /** The index up to which entries may be sent. It is finite only while the backlog is being replayed. */
  get releasedIndex(): number {
    return this.replay?.releasedIndex ?? Infinity;
  }

  /** See `BacklogReplay`. */
  get unpacedIndex(): number {
    return this.replay?.unpacedIndex ?? 0;
  }

  /** The bytes of the unsent copies of open segments. Sealed segments are pinned in place instead. */
  get heldBytes(): number {
    return this.held[0]?.type === 'transfer-begin' ? openBytes(this.held[0]) : 0;
  }

  /**
   * Whether the learner holds everything that was cut. Anything that it still lacks is in the log, from `lastCutIndex`
   * on at the earliest.
   */
  get isComplete(): boolean {
    return this.state === 'complete';
  }

  /** Whether the learner may become complete without applying an entry that is logged now. */
  get isFinishing(): boolean {
    return this.state === 'verifying' || this.state === 'complete';
  }

  get hasUnsentSegments(): boolean {
    return this.remaining.count > 0;
  }

  /** Whether segments or a backlog are still to be sent. */
  get hasMoreData(): boolean {
    return this.remaining.count > 0 || this.replay?.isDone === false;
  }

  /** The time until which Appends may be waiting behind segments, including those of other streams. */
  get linkDueAtMs(): number {
    return this.flow.link.dueAtMs;
  }

  get lastCutIndex(): number {
    return this.lastCut;
  }

  get progress(): StreamProgress {
    const { remaining, replay, doneBytes, keptBytes } = this;
    if (replay === undefined) return { totalBytes: remaining.totalBytes, doneBytes, keptBytes };
    return { totalBytes: keptBytes + replay.totalBytes, doneBytes: keptBytes + replay.doneBytes, keptBytes };
  }

  /** The largest commit index that the learner may be sent before the next frame has gone out. */
  get commitLimit(): number {
    return this.held[0]?.index ?? Infinity;
  }

  /** Aborts the stream, because the connection is gone, something was lost on it, or the stream is no longer needed. */
  break(): void {
    this.state = 'broken';
    this.flow.end();
    this.held = [];
    this.remaining = new UnsentSegments([]);
    this.replay?.abort();
    for (const { unpin, sent } of this.unacknowledged.values()) {
      unpin();
      if (sent !== undefined) this.flow.link.remove(sent);
    }
    this.unacknowledged.clear();
    this.verification = undefined;
  }

  /**
   * Cuts the start of the stream from the newest state, once the learner has accepted the stream. It is sent when the
   * returned pass has listed the sealed segments.
   */
  begin(store: PartitionStore, log: PartitionLog, epoch: number, header: EntryHeader): Paced<void> {
    this.remaining = new UnsentSegments(store.table.sealedByNumber());
    const begin: TransferBegin = {
      type: 'transfer-begin',
      ...this.name,
      epoch,
      joinIndex: this.joinIndex,
      index: log.lastIndex,
      indexEpoch: log.lastEpoch,
      header: encodeHeader(header),
      opened: store.table.opened,
      sealed: [],
      open: openImages(store),
      headless: store.headless.list(),
    };
    this.hold(begin);
    this.state = 'listing';
    return this.list(begin);
  }

  private *list(begin: TransferBegin): Paced<void> {
    const sealed = yield* this.remaining.list();
    if (this.state !== 'listing') return;
    this.held = [{ ...begin, sealed }];
    this.state = 'sending';
  }

  /** Starts the stream after an entry that the learner may have. */
  resume(store: PartitionStore, log: PartitionLog, point: LogPoint): void {
    this.hold({ type: 'transfer-resume', ...this.name, joinIndex: this.joinIndex, ...point });
    this.replay = new BacklogReplay(log, this.flow, point.index);
    this.keptBytes = Math.max(0, store.table.writtenBytes - this.replay.totalBytes);
    this.state = 'sending';
  }

  /** Called when the learner has acknowledged the log up to `index`. */
  onMatched(index: number, nowMs: number): void {
    this.replay?.onMatched(index, nowMs);
  }

  /**
   * Cuts more segments as the learner's window allows, and finally a verification request. Returns the numbers of the
   * upcoming segments whose bytes are not local and must be rebuilt first.
   * @param rebuildsAhead Whether there is memory to rebuild segments before the window has space for them.
   */
  cut(store: PartitionStore, lastIndex: number, rebuildsAhead: boolean, nowMs: number): readonly number[] {
    const isSilent = nowMs - this.activeAtMs >= PROBE_MS;
    if (this.state !== 'sending' && this.state !== 'verifying') return [];
    if (this.replay?.isDone === false) {
      if (this.isStartSent) this.replay.release(nowMs);
      return [];
    }
    if (this.verification !== undefined && (!isSilent || this.held.length > 0)) return [];
    const missing = this.verification === undefined ? this.cutSegments(store, lastIndex, rebuildsAhead, nowMs) : [];
    if (this.held.length > 0) return missing;
    const isDecided = this.keptForm !== undefined || this.isReplay;
    const hasMoreToSend = isDecided && this.remaining.count > 0;
    // The stream is idle while its next segment is being rebuilt or paced.
    if (hasMoreToSend && this.unacknowledged.size === 0 && this.verification === undefined) return missing;
    const isAllAcknowledged = isDecided && this.remaining.count + this.unacknowledged.size === 0;
    // Commits wait for a complete learner, and would then wait behind the segments of other streams.
    if (isAllAcknowledged && this.state === 'sending' && this.flow.link.isCongested(nowMs)) return missing;
    if (isAllAcknowledged) this.state = 'verifying';
    if (isAllAcknowledged || isSilent) this.ask(store, lastIndex, nowMs);
    return missing;
  }

  /**
   * Takes the frames that may be sent now.
   * @param next The index below which all entries have been sent to the learner.
   */
  takeReady(commitIndex: number, next: number, nowMs: number): readonly TransferMessage[] {
    const ready: TransferMessage[] = [];
    if (this.state === 'listing') return ready;
    while (this.held[0] !== undefined && this.held[0].index <= commitIndex && this.isBehind(this.held[0], next)) {
      ready.push(...this.held.splice(0, 1));
    }
    if (ready.length > 0) this.activeAtMs = nowMs;
    for (const message of ready) this.onSent(message, nowMs);
    return ready;
  }

  /**
   * Handles the learner's report of the segments that it retains. The learner repeats it until it has received a
   * segment.
   */
  onRetained({ form, numbers }: TransferRetained, nowMs: number): void {
    this.activeAtMs = nowMs;
    if (this.state !== 'sending' || this.keptForm !== undefined) return;
    this.keptForm = form;
    this.remaining.setKept(numbers);
    // The query was only a keepalive.
    this.verification = undefined;
  }

  /** Handles the learner's acknowledgement of a segment, or its reply to the verification request. */
  onAcknowledged({ number, index, digest }: TransferAck, nowMs: number): void {
    this.activeAtMs = nowMs;
    if (number > 0) return this.onInstalled(number, nowMs);
    this.answered++;
    if (this.verification?.index !== index) return;
    if ([...this.unacknowledged.values()].some(({ askedBefore }) => this.answered <= askedBefore)) return;
    const { digest: expected } = this.verification;
    this.verification = undefined;
    for (const taken of [...this.unacknowledged.keys()]) this.onInstalled(taken, nowMs);
    if (this.state !== 'verifying') return;
    // An index determines the state, so a learner with another digest has loaded something incorrectly.
    if (digest === expected) this.state = 'complete';
    else this.break();
  }

  private cutSegments(
    store: PartitionStore,
    lastIndex: number,
    rebuildsAhead: boolean,
    nowMs: number,
  ): readonly number[] {
    if (this.keptForm === undefined) return [];
    for (const { segment, isKept } of this.remaining.upcoming()) {
      const retainedAs = isKept ? this.keptForm : undefined;
      if (this.unacknowledged.size >= LIMITS.maxTransferSegments) break;
      if (!isStillSealed(store, segment)) this.doneBytes += segment.length;
      else if (this.isPaused && retainedAs === undefined) return [];
      else if (!this.flow.mayCut(nowMs) || !this.flow.link.hasSpace(nowMs)) break;
      // The metadata of a segment that is raw at the learner needs no bytes here. That of a folded one includes the
      // tags of its keys.
      else if (!segment.isRaw && retainedAs !== 'raw') return this.nextMissing(store);
      // A corrupt segment must not reach the learner, which would refuse it repeatedly.
      else if (retainedAs !== 'raw' && !store.isIntact(segment)) return this.nextMissing(store);
      else this.cutOne(store, segment, lastIndex, retainedAs, nowMs);
      this.remaining.remove(segment);
    }
    return rebuildsAhead ? this.nextMissing(store) : [];
  }

  private nextMissing(store: PartitionStore): readonly number[] {
    const missing: number[] = [];
    let left = REBUILDS_AHEAD;
    for (const { segment, isKept } of this.remaining.upcoming()) {
      const isNeeded = !isKept || this.keptForm !== 'raw';
      if (isNeeded && !segment.isRaw && isStillSealed(store, segment)) missing.push(segment.number);
      if (--left === 0) break;
    }
    return missing;
  }

  /** @param retainedAs The form in which the learner already has the segment's bytes. */
  private cutOne(
    store: PartitionStore,
    segment: Segment,
    index: number,
    retainedAs: TransferRetained['form'] | undefined,
    nowMs: number,
  ): void {
    const { joinIndex, name } = this;
    const { number, length } = segment;
    let linkBytes = segment.live.length;
    let unpin = (): void => undefined;
    if (retainedAs === undefined) {
      unpin = segment.pin();
      const image = imageOf(segment, segment.bytes.subarray(0, length));
      this.hold({ type: 'transfer-segment', ...name, joinIndex, index, image });
      linkBytes += length;
    } else {
      const records = retainedAs === 'folded' ? liveRecords(store, number) : new Int32Array(0);
      if (retainedAs === 'folded' && segment.lineSums === undefined) store.table.computeLineSums(segment);
      const lineSums = retainedAs === 'folded' ? segment.lineSums : undefined;
      const facts = metadataOf(segment);
      this.hold({ type: 'transfer-facts', ...name, joinIndex, index, facts, length, records, lineSums });
      linkBytes += records.byteLength;
    }
    this.unacknowledged.set(number, {
      sent: undefined,
      linkBytes,
      length,
      askedBefore: this.asked,
      isKept: retainedAs !== undefined,
      unpin,
    });
    this.flow.onCut(length, linkBytes);
    this.flow.link.onCut(linkBytes, nowMs);
  }

  private onSent(message: TransferMessage, nowMs: number): void {
    if (message.type === 'transfer-verify' || message.type === 'transfer-resume') return;
    if (message.type === 'transfer-begin') return this.flow.link.extendDeadline(openBytes(message), nowMs);
    const { number } = message.type === 'transfer-segment' ? message.image : message.facts;
    const cut = this.unacknowledged.get(number);
    if (cut !== undefined) cut.sent = this.flow.link.onSent(cut.linkBytes, nowMs);
  }

  private onInstalled(number: number, nowMs: number): void {
    const cut = this.unacknowledged.get(number);
    if (cut === undefined) return;
    this.unacknowledged.delete(number);
    this.answered = Math.max(this.answered, cut.askedBefore);
    cut.unpin();
    this.flow.onAcknowledged(cut.length, cut.sent?.sentAtMs ?? nowMs, nowMs);
    if (cut.sent !== undefined) this.flow.link.onAcknowledged(cut.sent, nowMs);
    this.doneBytes += cut.length;
    if (cut.isKept) this.keptBytes += cut.length;
  }

  private ask(store: PartitionStore, index: number, nowMs: number): void {
    this.activeAtMs = nowMs;
    this.asked++;
    const digest = runningDigest(store);
    this.verification = { index, digest };
    this.hold({ type: 'transfer-verify', ...this.name, joinIndex: this.joinIndex, index, digest });
  }

  private hold(frame: TransferMessage): void {
    this.lastCut = frame.index;
    this.held.push(frame);
  }

  /** The opening frame needs no preceding entries. Every other frame needs the entries up to its cut. */
  private isBehind(frame: TransferMessage, next: number): boolean {
    return isStart(frame) || frame.index < next;
  }
}

function isStart(frame: TransferMessage | undefined): boolean {
  return frame?.type === 'transfer-begin' || frame?.type === 'transfer-resume';
}

/** It is false if the segment was released since the stream began. The learner finds that out from the log. */
function isStillSealed({ table }: PartitionStore, segment: Segment): boolean {
  return table.maybe(segment.number) === segment && segment.state === 'sealed';
}

function openBytes({ open }: TransferBegin): number {
  return open.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

export function openImages(store: PartitionStore): readonly SegmentImage[] {
  return store.table.inState('open').map(copyOfSegment);
}

/** The progress of a learner's stream, in bytes of the sealed segments that its primary listed. */
interface StreamProgress {
  /** The size of all segments that were sealed when the stream began. */
  readonly totalBytes: number;
  /** The size of the segments that the learner has by now or that have since been released: kept <= done <= total. */
  readonly doneBytes: number;
  /** The size of the segments that the learner already had and was not sent. */
  readonly keptBytes: number;
}

/** The progress of one learner, as the primary of one partition sees it. */
export interface LearnerProgress extends PartitionName, GroupMember, StreamProgress {}
