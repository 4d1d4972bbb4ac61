/** Samples the data that a node holds, according to its metrics, and the memory of its process. */
import { residentBytesOf } from '../../../src/bench/measure/proc.js';
import { totalOf, type BenchCluster } from '../shared/bench-cluster.js';

const PEAK_SAMPLE_MS = 50;

export interface NodeSample {
  /** The live bytes of the partitions that it leads, or of the whole store in raft mode. */
  readonly ledBytes: number;
  /** The peak of its anonymous memory above the limit, since the last sample. */
  readonly overheadBytes: number;
  /** The JavaScript heap of the main thread, and its external buffers. */
  readonly heapBytes: number;
  readonly externalBytes: number;
}

export class NodeSampler {
  private readonly cluster: BenchCluster;
  private readonly capBytes: number;
  private readonly peakBytes = new Map<string, number>();
  private readonly timer = setInterval(() => this.updatePeaks(), PEAK_SAMPLE_MS);

  constructor(cluster: BenchCluster, capBytes: number) {
    this.cluster = cluster;
    this.capBytes = capBytes;
  }

  async sample(id: string): Promise<NodeSample> {
    const metrics = await this.cluster.metrics(id);
    this.updatePeaks();
    const overheadBytes = (this.peakBytes.get(id) ?? 0) - this.capBytes;
    this.peakBytes.delete(id);
    return {
      ledBytes: totalOf(metrics, 'dcache_store_bytes{for="live"}'),
      overheadBytes,
      heapBytes: totalOf(metrics, 'nodejs_heap_size_used_bytes'),
      externalBytes: totalOf(metrics, 'nodejs_external_memory_bytes'),
    };
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private updatePeaks(): void {
    const { cluster, peakBytes } = this;
    for (const id of cluster.founders)
      peakBytes.set(id, Math.max(peakBytes.get(id) ?? 0, residentBytesOf([cluster.node(id).pid])));
  }
}
