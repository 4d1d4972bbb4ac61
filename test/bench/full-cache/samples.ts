/** Samples the data that a node holds, according to its metrics, and the memory of its process. */
import { residentBytesOf } from '../../../src/bench/measure/proc.js';

export interface NodeSample {
  /** The live bytes of the partitions that it leads, or of the whole store in raft mode. */
  readonly ledBytes: number;
  /** Its anonymous memory above the limit. */
  readonly overheadBytes: number;
  /** The JavaScript heap of the main thread, and its external buffers. */
  readonly heapBytes: number;
  readonly externalBytes: number;
}

/** @param http The address of its metrics. */
export async function sampleNode(http: string, pid: number, capBytes: number): Promise<NodeSample> {
  const response = await fetch(`http://${http}/metrics`);
  const text = await response.text();
  const metric = (name: string): number => {
    const line = text.split('\n').find((each) => each.startsWith(`${name} `));
    return Number(line?.slice(name.length) ?? 0);
  };
  return {
    ledBytes: metric('dcache_store_bytes{for="live"}'),
    overheadBytes: residentBytesOf([pid]) - capBytes,
    heapBytes: metric('nodejs_heap_size_used_bytes'),
    externalBytes: metric('nodejs_external_memory_bytes'),
  };
}
