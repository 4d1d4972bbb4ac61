/** Samples the data that a node holds, according to its metrics, and the memory of its process. */
import { residentBytesOf } from '../../../src/bench/measure/proc.js';
import { totalOf, type BenchCluster } from '../shared/bench-cluster.js';

export interface NodeSample {
  /** The live bytes of the partitions that it leads, or of the whole store in raft mode. */
  readonly ledBytes: number;
  /** Its anonymous memory above the limit. */
  readonly overheadBytes: number;
  /** The JavaScript heap of the main thread, and its external buffers. */
  readonly heapBytes: number;
  readonly externalBytes: number;
}

export async function sampleNode(cluster: BenchCluster, id: string, capBytes: number): Promise<NodeSample> {
  const metrics = await cluster.metrics(id);
  return {
    ledBytes: totalOf(metrics, 'dcache_store_bytes{for="live"}'),
    overheadBytes: residentBytesOf([cluster.node(id).pid]) - capBytes,
    heapBytes: totalOf(metrics, 'nodejs_heap_size_used_bytes'),
    externalBytes: totalOf(metrics, 'nodejs_external_memory_bytes'),
  };
}
