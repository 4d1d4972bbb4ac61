/**
 * Checks the hard guarantee that no node ever exceeds its memory limit. It inspects a node after each event-loop
 * iteration, and counts the nodes that run short of memory. After a change at run time, the limit in force may exceed the
 * configured one, but only by what the node already held or had promised, and it then only falls, except in a resync (I48 d).
 */
import {
  type NodeShape,
  reserveBytes,
  slackBytes,
  sufficientLimitBytes,
} from '../../../../src/core/replication/memory/memory-reserve.js';
import type { NodeMemory } from '../../../../src/core/replication/memory/node-memory.js';
import { type FaultCounts, LOW_MEMORY } from '../../fault-counts.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';

interface Limits {
  readonly shape: NodeShape;
  readonly configuredBytes: number;
  readonly maxBytes: number;
  readonly limitBytes: number;
}

export class LimitChecker {
  private readonly cluster: EccCluster;
  private readonly faults: FaultCounts;
  /** The hosts of the incarnations that have been low on memory. */
  private readonly short = new WeakSet<NodeMemory>();
  /** The limits of each incarnation at its last check. */
  private readonly last = new WeakMap<NodeMemory, Limits>();

  constructor(cluster: EccCluster, faults: FaultCounts) {
    this.cluster = cluster;
    this.faults = faults;
  }

  check(proc: EccProcess): void {
    const { host, memory } = proc;
    if (memory?.rules.ceilingBytes !== undefined) this.checkDescent(proc, memory);
    if (memory === undefined || memory.rules.maxBytes === Infinity) return;
    const { heldBytes, limitBytes } = memory;
    if (memory.rules.ceilingBytes === undefined && limitBytes !== memory.rules.maxBytes) {
      this.cluster.fail('only a limit that was set at run time is a target', `${host} goes by ${limitBytes} bytes`);
    }
    if (!memory.areSumsAccurate) {
      this.cluster.fail('memory sums are kept no longer than they are true', `${host} goes by old ones`);
    }
    if (heldBytes > limitBytes) {
      this.cluster.fail('memory cap', `${host} holds ${heldBytes} of ${limitBytes} bytes`);
    }
    if (!memory.isShort || this.short.has(memory)) return;
    this.short.add(memory);
    this.faults.add(LOW_MEMORY);
  }

  private checkDescent({ host, replicas }: EccProcess, memory: NodeMemory): void {
    const { limitBytes } = memory;
    const last = this.last.get(memory);
    const [shape, configuredBytes] = [memory['shape'], memory.rules.maxBytes];
    // A reshape or a move may have given the node more positions than the configured limit allows for.
    const isSame = last?.shape === shape && last.configuredBytes === configuredBytes;
    const maxBytes = isSame ? last.maxBytes : sufficientLimitBytes(configuredBytes, shape);
    this.last.set(memory, { shape, configuredBytes, maxBytes, limitBytes });
    const isChanged = last?.maxBytes !== maxBytes;
    if (limitBytes <= (isChanged ? maxBytes : last.limitBytes)) return;
    const mayRise = isChanged || [...replicas.values()].some(({ isInSync }) => !isInSync);
    // The grants, the reserve and the slack of a valid limit fit within it. The last two grow with the limit.
    const overheadAt = (bytes: number): number => reserveBytes(bytes, shape) + slackBytes(bytes, shape);
    if (mayRise && limitBytes <= memory['usedBytes'] + maxBytes + overheadAt(limitBytes) - overheadAt(maxBytes)) return;
    this.cluster.fail('I48: the limit in force falls to its target', `${host} goes by ${limitBytes} for ${maxBytes}`);
  }

  /**
   * Reads the sums, so that they are cached and would be stale after the next iteration if it invalidated them too
   * late. Inspecting a store invalidates them.
   */
  readSums({ memory }: EccProcess): number {
    return memory?.isLimited === true ? memory.heldBytes : 0;
  }
}
