/**
 * Checks what every member keeps about a segment besides its records: the line sums (I58), a cached copy (I156 f), the
 * due time (I160) and a predecessor (I156 a). A wrong one would otherwise show only in a later degraded read or expiry.
 */
import { isDeepStrictEqual } from 'node:util';
import { bytesEqual } from '../../../../src/base/bytes.js';
import { MAX_POSTPONEMENT_MS } from '../../../../src/core/store/reclaim/expirer.js';
import { lineSumsOf } from '../../../../src/core/store/segments/line-sums.js';
import { RECORD_HEAD, RECORD_LAZY_FREE, RecordView } from '../../../../src/core/store/segments/record.js';
import type { Segment } from '../../../../src/core/store/segments/segment.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';
import type { SegmentFlips } from '../segment-flips.js';
import type { SealedSegments } from './sealed-segments.js';

export class SegmentChecker {
  private readonly cluster: EccCluster;
  private readonly sealed: SealedSegments;
  private readonly flips: SegmentFlips;
  /** The checksum for which line sums have been found right. */
  private readonly verified = new WeakMap<Uint16Array, number>();
  private readonly view = new RecordView();

  constructor(cluster: EccCluster, sealed: SealedSegments, flips: SegmentFlips) {
    this.cluster = cluster;
    this.sealed = sealed;
    this.flips = flips;
  }

  check(proc: EccProcess): void {
    for (const { name, group, position, replica, state } of proc.states()) {
      if (state.store.predecessors.size > 0 && replica.primary(position) === undefined)
        this.cluster.fail('I156 a: only a primary keeps predecessors', `${proc.host}, partition ${name}`);
      // The store of a primary is ahead of the entries that it has applied. Its getter has side effects.
      const timeMs = Math.max(state.header.timeMs, replica.primary(position)?.['newest']?.segments.clockMs ?? 0);
      for (const segment of state.store.table.all()) {
        if (this.flips.hasHit(proc, group, segment.number)) continue;
        const broken = this.brokenRuleOf(name, segment, timeMs);
        if (broken !== undefined) this.cluster.fail(broken, `${proc.host}, segment ${segment.number} of ${name}`);
      }
    }
  }

  private brokenRuleOf(name: string, segment: Segment, timeMs: number): string | undefined {
    const { number, checksum, length, lineSums, isRaw, state } = segment;
    const bytes = state === 'sealed' ? this.sealed.find(name, number, checksum) : undefined;
    if (bytes !== undefined && lineSums !== undefined && this.verified.get(lineSums) !== checksum) {
      if (!isDeepStrictEqual(lineSums, lineSumsOf(bytes))) return 'I58: line sums are those of the sealed bytes';
      this.verified.set(lineSums, checksum);
    }
    if (!isRaw || state === 'releasing') return undefined;
    if (bytes !== undefined && !bytesEqual(bytes, segment.bytes.subarray(0, length)))
      return 'a local segment has the bytes that its checksum names';
    const { view } = this;
    for (let offset = 0; offset < length; offset += view.sizeBytes) {
      segment.read(offset, view);
      if (view.expiresAtMs === 0 || !segment.isLive(offset)) continue;
      // These outlive their expiry while the rest of their value is deleted, and are looked for at intervals.
      const mayOutlive = view.kind === RECORD_LAZY_FREE || view.kind === RECORD_HEAD;
      const latestMs = mayOutlive && view.expiresAtMs <= timeMs ? timeMs + MAX_POSTPONEMENT_MS : view.expiresAtMs;
      if (segment.soonestExpiryMs > latestMs) return 'I160: a due time is never too late';
    }
    return undefined;
  }
}
