/**
 * Tracks what clients have been promised: the value of every key, by position. Several values are possible while a
 * write is in flight, or if the primary lost its role before acknowledging it. An acknowledgement leaves only that
 * write's value and those of later writes.
 */
import type { Primary } from '../../../src/replication/primary.js';

/** Undefined: no value. */
type Value = string | undefined;

export interface WriteUnderWay {
  readonly position: number;
  readonly index: number;
  readonly key: string;
  /** Undefined for a delete. */
  readonly value: Value;
  /** Whose promise it is: ended by the end of this office, with an unknown outcome. */
  readonly by: Primary;
}

export class PromisedValues {
  /** Writes that have been acknowledged. */
  acknowledged = 0;
  private inProgress: WriteUnderWay[] = [];
  /** What may be there, by position and key. */
  private readonly expected = new Map<number, Map<string, Set<Value>>>();

  onWritten(write: WriteUnderWay): void {
    const { position, key, value } = write;
    this.inProgress.push(write);
    const keys = this.expected.get(position) ?? new Map<string, Set<Value>>();
    this.expected.set(position, keys);
    const outcomes = keys.get(key) ?? new Set([undefined]);
    keys.set(key, outcomes.add(value));
  }

  /** Everything up to `index` is committed: `by` acknowledges what it has decided of that. */
  onCommitted(position: number, index: number, by: Primary | undefined): void {
    const isOver = (write: WriteUnderWay): boolean =>
      write.position === position && write.index <= index && write.by === by;
    const over = this.inProgress.filter(isOver);
    this.acknowledged += over.length;
    this.inProgress = this.inProgress.filter((write) => !isOver(write));
    // In the order of the log: only the last value, and what is still under way, can be there.
    for (const { key, value } of over) {
      const later = this.inProgress.filter((write) => write.by === by && write.key === key);
      this.expected.get(position)?.set(key, new Set([value, ...later.map((write) => write.value)]));
    }
  }

  /** The keys of a partition that have been written, and what each may be. */
  of(position: number): Iterable<readonly [string, ReadonlySet<Value>]> {
    return this.expected.get(position) ?? [];
  }
}
