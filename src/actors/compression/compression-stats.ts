/** Reports a node's codec, what compression saves, and the records that cannot be decompressed (I77 e). */
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { ValueCompressor } from '../../core/compression/value-compressor.js';
import { estimateSavedBytes } from '../../core/store/compression/saved-bytes.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import type { CompressionReport } from '../../service/reports/cluster-report.js';

const LOG_INTERVAL_MS = 60_000;
/** The records of all stores whose headers one estimate reads. */
const SAMPLED_RECORDS = 2_048;

export interface CompressionStatsDeps {
  readonly exceptPrefixes: readonly Uint8Array[];
  readonly compressor: ValueCompressor;
  readonly metrics: Metrics;
  readonly logger: Logger;
  readonly scheduler: Scheduler;
  readonly stores: () => readonly SegmentStore[];
}

export class CompressionStats {
  private readonly deps: CompressionStatsDeps;
  private undecodable = 0;
  private loggedAtMs = -Infinity;

  constructor(deps: CompressionStatsDeps) {
    this.deps = deps;
    const { compressor, metrics, logger, scheduler } = deps;
    metrics.gauge('compressionCodec', { codec: 'native' }, () => 1);
    metrics.gauge('compressionSavedBytes', {}, () => this.savedBytes);
    const counter = metrics.counter('undecodableRecords', {});
    compressor.onUndecodable = ({ message }) => {
      counter.add();
      this.undecodable++;
      if (scheduler.nowMs() - this.loggedAtMs < LOG_INTERVAL_MS) return;
      this.loggedAtMs = scheduler.nowMs();
      logger.error({ failures: this.undecodable }, message);
    };
  }

  get report(): CompressionReport {
    const exceptPrefixes = this.deps.exceptPrefixes.map((prefix) => Buffer.from(prefix).toString());
    return { codec: 'native', exceptPrefixes, savedBytes: this.savedBytes, undecodable: this.undecodable };
  }

  private get savedBytes(): number {
    const stores = this.deps.compressor.known.length > 0 ? this.deps.stores() : [];
    return stores.reduce((sum, store) => sum + estimateSavedBytes(store, SAMPLED_RECORDS / stores.length), 0);
  }
}
