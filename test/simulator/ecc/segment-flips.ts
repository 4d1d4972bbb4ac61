/**
 * Tracks bits that were flipped in the sealed segments of primaries, and whether they are still wrong. Flips hit live
 * keys and values, and also dead records, which matter to code that scans a segment record by record. A dead record's
 * lengths are as likely to be hit as the rest of it.
 *
 * No read, rebuild, transfer, release or cleaning may propagate the wrong bytes. After a flip, the node is scrubbed
 * repeatedly until the segment is repaired.
 */
import type { Prng } from '../../../src/base/prng.js';
import { RecordView } from '../../../src/core/store/segments/record.js';
import type { Segment } from '../../../src/core/store/segments/segment.js';
import type { EccProcess } from './ecc-process.js';

export interface SegmentFlip {
  readonly proc: EccProcess;
  readonly group: number;
  readonly position: number;
  readonly number: number;
  readonly checksum: number;
  /** The segment has been folded too, so a corrupt copy is dropped, and rebuilt only on demand. */
  readonly isCache: boolean;
  readonly at: number;
  readonly wrong: number;
}

/** The bytes of a record that determine where the next one begins. */
const LENGTHS_BYTES = 4;

export class SegmentFlips {
  private readonly flips = new Set<SegmentFlip>();
  /** Includes those that are repaired. */
  private readonly history: SegmentFlip[] = [];
  private readonly view = new RecordView();
  private repairedCount = 0;

  get repaired(): number {
    return this.repairedCount;
  }

  /** Returns a flip that is not repaired yet. */
  get any(): SegmentFlip | undefined {
    for (const flip of this.flips) return flip;
    return undefined;
  }

  /** Flips a bit in a record of a resident sealed segment that a node leads. Returns undefined if it has none. */
  flipSome(proc: EccProcess, prng: Prng): SegmentFlip | undefined {
    const found = proc.states().flatMap(({ group, position, replica, state }) => {
      const { log, appliedIndex, store } = state;
      // Uncommitted entries may be rolled back, which revives the records that they superseded.
      if (replica.primary(position)?.serving !== true || log.lastIndex !== appliedIndex) return [];
      return [...store.table.all()]
        .filter((segment) => segment.state === 'sealed' && segment.isRaw)
        .filter(({ number }) => !this.isIn(proc, group, number))
        .map((segment) => ({ group, position, segment }));
    });
    if (found.length === 0) return undefined;
    // Cleaning, plugs and releases will soon touch the segments with the most dead bytes.
    const sparsest = found.toSorted((a, b) => b.segment.deadShare - a.segment.deadShare).slice(0, 3);
    const { group, position, segment } = prng.pick(prng.chance(2, 3) ? sparsest : found);
    const [from, to] = prng.pick(this.spans(segment));
    const at = prng.between(from, to - 1);
    const { bytes, number, checksum } = segment;
    const wrong = (bytes[at] ?? 0) ^ (1 << prng.below(8));
    bytes[at] = wrong;
    const isCache = proc.replicas.get(group)?.parity !== undefined;
    const flip = { proc, group, position, number, checksum, isCache, at, wrong };
    this.flips.add(flip);
    this.history.push(flip);
    return flip;
  }

  isUnrepaired(flip: SegmentFlip): boolean {
    return this.flips.has(flip);
  }

  /** Returns whether a node's part of the stripe is corrupt. */
  isIn(proc: EccProcess, group: number, number: number): boolean {
    for (const flip of this.flips) {
      if (flip.proc === proc && flip.group === group && flip.number === number) return true;
    }
    return false;
  }

  /** Returns whether a bit has ever flipped in a node's part of the stripe. */
  hasHit(proc: EccProcess, group: number, number: number): boolean {
    return this.history.some((flip) => flip.proc === proc && flip.group === group && flip.number === number);
  }

  /** Runs after each event-loop iteration of the node. */
  check(proc: EccProcess): void {
    // A node that is out of its group retains its segments, and may return with a corrupt one.
    for (const flip of this.history) {
      if (flip.proc !== proc) continue;
      const segment = proc.state(flip.group, flip.position)?.store.table.maybe(flip.number);
      const isSame = segment !== undefined && segment.state !== 'open' && segment.checksum === flip.checksum;
      const isUnrepaired = isSame && (segment.isRaw ? segment.bytes[flip.at] === flip.wrong : !flip.isCache);
      if (isUnrepaired && segment.isRaw) this.flips.add(flip);
      if (!isUnrepaired && this.flips.delete(flip) && isSame) this.repairedCount++;
    }
  }

  /** Forgets the flips of an incarnation that has ended. */
  onEnded(host: string): void {
    for (const flip of this.flips) if (flip.proc.host === host) this.flips.delete(flip);
  }

  /**
   * Returns the byte ranges in which bits may flip. The sizes of live records are excluded, because other checks sum
   * them.
   */
  private spans(segment: Segment): readonly (readonly [number, number])[] {
    const { view } = this;
    const found: (readonly [number, number])[] = [];
    for (let offset = 0; offset < segment.length; offset += view.sizeBytes) {
      view.read(segment.bytes, offset);
      if (segment.isLive(offset)) found.push([view.keyStart, view.valueEnd]);
      else found.push([offset, offset + LENGTHS_BYTES], [offset, offset + view.sizeBytes]);
    }
    return found;
  }
}
