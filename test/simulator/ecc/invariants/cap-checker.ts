/**
 * Checks the hard guarantee that no node ever exceeds its memory limit. It inspects a node after each event-loop
 * iteration, and counts the nodes that run short of memory.
 */
import type { NodeMemory } from '../../../../src/replication/node-memory.js';
import { type FaultCounts, MEMORY_SHORT } from '../../fault-counts.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccLife } from '../ecc-life.js';

export class CapChecker {
  private readonly cluster: EccCluster;
  private readonly faults: FaultCounts;
  /** Of lives that have been short of memory. */
  private readonly short = new WeakSet<NodeMemory>();

  constructor(cluster: EccCluster, faults: FaultCounts) {
    this.cluster = cluster;
    this.faults = faults;
  }

  check({ host, memory }: EccLife): void {
    if (memory?.isLimited !== true) return;
    const { heldBytes, limitBytes } = memory;
    if (memory.rules.ceilingBytes === undefined && limitBytes !== memory.rules.maxBytes) {
      this.cluster.fail('only a limit that was set at run time is a target', `${host} goes by ${limitBytes} bytes`);
    }
    if (!memory.isCountedRight) {
      this.cluster.fail('memory sums are kept no longer than they are true', `${host} goes by old ones`);
    }
    if (heldBytes > limitBytes) {
      this.cluster.fail('memory cap', `${host} holds ${heldBytes} of ${limitBytes} bytes`);
    }
    if (!memory.isShort || this.short.has(memory)) return;
    this.short.add(memory);
    this.faults.add(MEMORY_SHORT);
  }

  /** So that they are kept, and wrong after the next turn if that forgets them too late. Whoever looks at stores makes them be forgotten. */
  readSums({ memory }: EccLife): number {
    return memory?.isLimited === true ? memory.heldBytes : 0;
  }
}
