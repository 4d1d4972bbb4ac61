/**
 * Memory as the primary of a partition sees it: what a change may cost now, being the least of what this node has free and what the
 * other members have granted; how the worst off of them stands; and whether cleaning may go on (store/reclaim/memory-cap.ts).
 *
 * Writes stay within the allowance. What frees memory (deletes, moves, releases) may take from the reserves of all members, and so
 * goes on in small steps while there is little: one segment to move to, one release under way.
 *
 * A member may be full of parity and lead nothing that it could evict. With a policy that evicts, the primary then makes room in its own
 * partition though its own node has enough (actors/ecc/local-groups.ts); as long as that gains anything, memory is coming back there.
 */
import type { SharedMemory } from '../store/reclaim/memory-cap.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { segmentCharge } from '../store/segments/segment.js';
import type { PeerProgress } from './peers.js';
import { type NodeMemory, type Pressure, PRESSURES } from './node-memory.js';
import type { ParityFolds } from './parity-shards.js';
import type { PartitionState } from './partition-state.js';
import type { EntryRecorder } from './recorded-store.js';

/** A member is asked again for memory after this. */
const ASK_AGAIN_MS = 5;
/** Cleaning begins no step while as much of a unit has not been applied everywhere. */
const PACE_SHARE = 0.5;
/** With so many units allowed there is plenty. */
const PLENTY_UNITS = 4;
/** With more than this part of the cap in use, what is dead is cleaned at once. */
const AMPLE_SHARE = 0.5;

export interface PrimaryMemoryDeps {
  readonly memory: NodeMemory;
  readonly state: PartitionState;
  readonly releases: ReleaseQueue;
  /** All members but the primary, and the learners that it counts. */
  readonly peers: () => Iterable<PeerProgress>;
  /** Every member, this one included, has applied up to here. */
  readonly appliedEverywhere: () => number;
  /** Has the changes that are in no entry of the log yet. */
  readonly recorder: () => Pick<EntryRecorder, 'openBytes' | 'costBytes'> | undefined;
  /** At a stand-in, which has not the segments but their code. */
  readonly folds: ParityFolds | undefined;
  /** Whether this node leads another position of the group as well. */
  readonly leads: (position: number) => boolean;
}

export class PrimaryMemory implements SharedMemory {
  private readonly deps: PrimaryMemoryDeps;
  private denied = 0;
  /** Whether making room for members that are full has been of any use, last time. */
  private canHelp = true;

  constructor(deps: PrimaryMemoryDeps) {
    this.deps = deps;
  }

  /** What a change may cost now. Infinity where nobody has a cap. */
  get allowanceBytes(): number {
    const { memory, state, peers, recorder } = this.deps;
    let bytes = memory.freeBytes;
    const { log } = state;
    const openCostBytes = recorder()?.costBytes ?? 0;
    for (const peer of peers()) bytes = Math.min(bytes, peer.grantedBytes(log) - openCostBytes);
    return bytes;
  }

  /** Of the member that is worst off. */
  get pressure(): Pressure {
    const { memory, peers } = this.deps;
    let worst = PRESSURES.indexOf(memory.pressure);
    for (const { pressure } of peers()) {
      const isHelped = pressure === 'full' && memory.rules.policy !== 'noeviction' && this.canHelp;
      worst = Math.max(worst, PRESSURES.indexOf(isHelped ? 'relieving' : pressure));
    }
    return PRESSURES[worst] ?? 'none';
  }

  /** As this node's, which stands for that of all members. */
  get consumerReserveBytes(): number {
    return this.deps.memory.consumerReserveBytes;
  }

  /** Whether values may grow by a change that costs so much. */
  hasSpaceFor(bytes: number): boolean {
    return bytes <= this.allowanceBytes && this.pressure === 'none';
  }

  /** Whether a member has nothing to make room with, and this primary has to. */
  get isCalledOn(): boolean {
    return this.mayHelp(({ pressure }) => pressure === 'full');
  }

  /** Whether that may be next, with the news of a member that is short. */
  get mayBeCalledOn(): boolean {
    return this.mayHelp(({ pressure }) => pressure !== 'none');
  }

  private mayHelp(hasNeed: (peer: PeerProgress) => boolean): boolean {
    const { memory, peers } = this.deps;
    if (memory.rules.policy === 'noeviction') return false;
    for (const peer of peers()) if (hasNeed(peer)) return true;
    return false;
  }

  /** Room has been made for members that are full, as far as this partition has anything to make it with. */
  onHelped(hasGained: boolean): void {
    this.canHelp = hasGained;
  }

  /** Every member has been heard since `sinceMs`. */
  isKnownSince(sinceMs: number): boolean {
    for (const peer of this.deps.peers()) if (peer.heardAtMs < sinceMs) return false;
    return true;
  }

  /**
   * A change that costs `bytes` waits: all members are asked for as much, and how they stand. Those who have enough are asked as well, since
   * a refusal rests on news of every member. Whether there was any to ask.
   */
  ask(bytes: number, nowMs: number): boolean {
    const { memory, peers } = this.deps;
    if (memory.freeBytes < bytes) memory.want(bytes);
    let hasAsked = false;
    for (const peer of peers()) {
      if (nowMs - peer.askedAtMs < ASK_AGAIN_MS) continue;
      peer.askedAtMs = nowMs;
      peer.askedBytes = Math.max(peer.askedBytes, bytes);
      peer.owesAppend = true;
      hasAsked = true;
    }
    return hasAsked;
  }

  /** What has been set off and will free memory, or at least has to be over before more is set off. */
  get isReleasing(): boolean {
    const { releases, memory } = this.deps;
    // Each has its bytes in the log of every member until it is applied.
    if (memory.isLimited && this.hasPlenty) return releases.bytes >= (memory.unitBytes * PLENTY_UNITS) / 2;
    return !releases.isEmpty || (!this.hasPlenty && this.unappliedBytes >= memory.unitBytes * PACE_SHARE);
  }

  /** Bytes of segments that come free here when all members have applied what they are told. */
  get releasingBytes(): number {
    return this.deps.releases.bytes;
  }

  /** So much of what only frees memory is under way that no more should be added. */
  get isBehind(): boolean {
    const { memory } = this.deps;
    return memory.isLimited && this.allowanceBytes <= 0 && this.unappliedBytes >= memory.unitBytes;
  }

  /** What was last denied to moves, and may be asked for; 0: nothing. */
  get deniedBytes(): number {
    return this.denied;
  }

  // ------------------------------------------------------------------ SharedMemory

  get isTight(): boolean {
    return this.pressure !== 'none';
  }

  get isAmple(): boolean {
    const { memory } = this.deps;
    return this.hasPlenty && (!memory.isLimited || memory.heldBytes <= memory.rules.maxBytes * AMPLE_SHARE);
  }

  get mayClean(): boolean {
    return this.hasPlenty || this.unappliedBytes < this.deps.memory.unitBytes * PACE_SHARE;
  }

  mayOpenForMoves(sizeBytes: number): boolean {
    const { memory, releases } = this.deps;
    const charge = segmentCharge(sizeBytes);
    this.denied = 0;
    if (this.allowanceBytes >= charge + PLENTY_UNITS * memory.unitBytes) return true;
    if (!releases.isEmpty) return false;
    if (sizeBytes <= memory.unitBytes || this.allowanceBytes >= charge) return true;
    this.denied = charge;
    return false;
  }

  /** A data holder has the bytes themselves; a stand-in has a part in a shard, which stays while anybody else's segment is in it. */
  frees(number: number): boolean {
    const { folds, leads } = this.deps;
    return folds === undefined || folds.holdsOnly(number, leads);
  }

  isShared(number: number): boolean {
    return this.deps.folds?.hasShard(number) === true;
  }

  private get hasPlenty(): boolean {
    const { memory } = this.deps;
    return !memory.isLimited || this.allowanceBytes >= PLENTY_UNITS * memory.unitBytes;
  }

  private get unappliedBytes(): number {
    const { state, appliedEverywhere, recorder } = this.deps;
    return state.log.bytesBetween(appliedEverywhere(), state.log.lastIndex) + (recorder()?.openBytes ?? 0);
  }
}

/** Segments that a primary has released in its log and keeps until every member has applied that (docs/internals/replication.md, I9). */
export class ReleaseQueue {
  private readonly store: PartitionStore;
  /** In order of index. */
  private waiting: { readonly number: number; readonly index: number; readonly bytes: number }[] = [];
  private waitingBytes = 0;

  constructor(store: PartitionStore) {
    this.store = store;
  }

  get isEmpty(): boolean {
    return this.waiting.length === 0;
  }

  /** Memory of the segments that wait. */
  get bytes(): number {
    return this.waitingBytes;
  }

  /** The entry at `index` released these segments. */
  add(index: number, numbers: readonly number[]): void {
    for (const number of numbers) {
      const bytes = this.store.table.get(number).heldBytes;
      this.waiting.push({ number, index, bytes });
      this.waitingBytes += bytes;
    }
  }

  /** Every member has applied the log up to `index`: bytes are freed, numbers may be used again. */
  free(index: number): void {
    while (this.waiting[0] !== undefined && this.waiting[0].index <= index) {
      const [{ number, bytes } = { number: 0, bytes: 0 }] = this.waiting.splice(0, 1);
      this.waitingBytes -= bytes;
      this.store.finishRelease(number);
    }
  }
}
