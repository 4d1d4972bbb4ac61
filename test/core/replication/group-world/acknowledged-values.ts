/**
 * Tracks what clients have been promised: the value of every key, by position. Several values are possible while a
 * write is in flight, or if the primary lost its role before acknowledging it. An acknowledgement leaves only that
 * write's value and those of later writes.
 */
import type { Primary } from '../../../../src/core/replication/primary.js';

/** Undefined stands for a missing key. */
type Value = string | undefined;

export interface WriteInFlight {
  readonly position: number;
  readonly index: number;
  readonly key: string;
  /** Undefined for a delete. */
  readonly value: Value;
  /** The primary that accepted the write. If it steps down first, the outcome is unknown. */
  readonly by: Primary;
}

export class AcknowledgedValues {
  /** Writes that have been acknowledged. */
  acknowledged = 0;
  private inProgress: WriteInFlight[] = [];
  /** The possible values, by position and key. */
  private readonly expected = new Map<number, Map<string, Set<Value>>>();

  onWritten(write: WriteInFlight): void {
    const { position, key, value } = write;
    this.inProgress.push(write);
    const keys = this.expected.get(position) ?? new Map<string, Set<Value>>();
    this.expected.set(position, keys);
    const outcomes = keys.get(key) ?? new Set([undefined]);
    keys.set(key, outcomes.add(value));
  }

  /** Acknowledges the writes of `by` up to the committed `index`. */
  onCommitted(position: number, index: number, by: Primary | undefined): void {
    const isFinished = (write: WriteInFlight): boolean =>
      write.position === position && write.index <= index && write.by === by;
    const finished = this.inProgress.filter(isFinished);
    this.acknowledged += finished.length;
    this.inProgress = this.inProgress.filter((write) => !isFinished(write));
    // In log order, the key can hold only the last acknowledged value or one that is still in flight.
    for (const { key, value } of finished) {
      const later = this.inProgress.filter((write) => write.by === by && write.key === key);
      this.expected.get(position)?.set(key, new Set([value, ...later.map((write) => write.value)]));
    }
  }

  /** Returns the written keys of a partition, with their possible values. */
  of(position: number): Iterable<readonly [string, ReadonlySet<Value>]> {
    return this.expected.get(position) ?? [];
  }
}
