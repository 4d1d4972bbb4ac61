/** Samples the data that a node holds, according to its metrics, and the memory of its process. */
import { residentBytesOf } from '../../../src/bench/measure/proc.js';

export interface NodeSample {
  /** Live in the partitions that it leads; in raft mode, in the store. */
  readonly ledBytes: number;
  /** Of its own memory, without files, more than the cap. */
  readonly besideBytes: number;
  /** Of JavaScript's heap in the main thread, and of buffers beside it. */
  readonly heapBytes: number;
  readonly externalBytes: number;
}

/** @param http address of its metrics */
export async function sampleNode(http: string, pid: number, capBytes: number): Promise<NodeSample> {
  const response = await fetch(`http://${http}/metrics`);
  const text = await response.text();
  const metric = (name: string): number => {
    const line = text.split('\n').find((each) => each.startsWith(`${name} `));
    return Number(line?.slice(name.length) ?? 0);
  };
  return {
    ledBytes: metric('dcache_store_bytes{for="live"}'),
    besideBytes: residentBytesOf([pid]) - capBytes,
    heapBytes: metric('nodejs_heap_size_used_bytes'),
    externalBytes: metric('nodejs_external_memory_bytes'),
  };
}
