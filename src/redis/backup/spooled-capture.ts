/** Holds a collected capture and its spool, and divides it among the threads that convert it (docs/internals/backup.md). */
import { OmissionReport } from '../../base/omission-report.js';
import type { Zstandard } from '../../core/compression/zstandard.js';
import type { SegmentLayout } from '../../core/store/segments/layout.js';
import { isKeyAt } from '../../core/store/snapshot/spooled-partition.js';
import type { Collected, Spool } from '../../service/collect-capture.js';
import { librarySourcesOf } from '../program/library.js';
import type { Capture, CapturedKey } from '../rdb/write-rdb.js';
import { type CaptureShare, keyAt, SpooledKeys, type SpooledKeysDeps } from './spooled-keys.js';

export class SpooledCapture<Storage extends Spool = Spool> implements Capture {
  readonly moment: Collected['moment'];
  readonly atMs: number;
  readonly keyCount: number;
  readonly libraries: readonly string[];
  readonly groupsWithLoss: readonly number[];
  /** The size of all segments. */
  readonly sizeBytes: number;
  readonly spool: Storage;
  private readonly collected: Collected;
  private readonly deps: SpooledKeysDeps;

  /** Takes ownership of the spool. */
  constructor(collected: Collected, spool: Storage, zstandard: Zstandard, layout?: SegmentLayout) {
    this.collected = collected;
    this.spool = spool;
    this.deps = { spool, zstandard, layout };
    this.moment = collected.moment;
    this.atMs = Math.max(...collected.partitions.map(({ timeMs, clockOffsetMs }) => timeMs - clockOffsetMs));
    this.keyCount = collected.keyCount;
    this.libraries = librarySourcesOf(collected.registry.entries);
    this.groupsWithLoss = collected.plan.groupsWithLoss;
    this.sizeBytes = collected.partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  *keys(omissions = new OmissionReport()): Generator<CapturedKey, void> {
    for (const [partition, records] of new SpooledKeys(this.share(0, 1), this.deps).segments()) {
      while (records.next()) {
        const key = isKeyAt(partition.cut, records.record) ? keyAt(partition, records.record, omissions) : undefined;
        if (key !== undefined) yield key;
      }
    }
  }

  /** Returns one of `count` shares of equal size, which together have each key once. They may divide a partition. */
  share(index: number, count: number): CaptureShare {
    const { plan, dictionaries, partitions } = this.collected;
    const shareBytes = Math.ceil(this.sizeBytes / count);
    let from = index * shareBytes;
    const ranges = partitions.flatMap((cut) => {
      const range = { cut, from, to: from + shareBytes };
      from -= cut.sizeBytes;
      return range.from < cut.sizeBytes && range.to > 0 ? [range] : [];
    });
    return { clusterId: plan.clusterId, dictionaries, ranges };
  }

  close(): Promise<void> {
    return this.spool.close();
  }
}
