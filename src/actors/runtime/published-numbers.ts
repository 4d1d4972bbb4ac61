/**
 * A small group of named numbers (lease end, map index, commit index) that one thread publishes in shared memory and
 * others read without messaging. A reader sees either all values of one `publish` or none of them.
 *
 * Two slots alternate, so that a reader is never blocked by a writer that was paused midway. Publication s is in slot s
 * mod 2, and the writer touches that slot again only after publication s + 1 is out. A reader that still finds s after
 * reading the slot has therefore read s. All accesses use Atomics, which are sequentially consistent. A double is
 * stored as two 32-bit halves, since Atomics do not support doubles and a BigInt would allocate on every read. A reader
 * that is overtaken retries, so this suits numbers that are published at most every few microseconds.
 */
import { assert } from '../../base/assert.js';

const HALVES = 2;
const SLOTS = 2;
/** The cell before the slots, which holds the number of the latest publication modulo 2^32. */
const SEQUENCE = 0;
const SLOTS_START = 1;

export type Numbers<Name extends string> = Readonly<Record<Name, number>>;

/**
 * Allocates the memory for one group, with all values 0. Share it with the writer and the readers, which must all use
 * the same `names`.
 */
export function newPublishedNumbers(names: readonly string[]): SharedArrayBuffer {
  assert(names.length > 0 && new Set(names).size === names.length, 'published numbers have distinct names');
  return new SharedArrayBuffer(bytesFor(names));
}

function bytesFor(names: readonly string[]): number {
  return (SLOTS_START + SLOTS * names.length * HALVES) * Int32Array.BYTES_PER_ELEMENT;
}

function slotStart(sequence: number, names: readonly string[]): number {
  return SLOTS_START + (sequence & 1) * names.length * HALVES;
}

/** The only writer of a group. */
export class NumbersWriter<Name extends string> {
  private readonly names: readonly Name[];
  private readonly cells: Int32Array;
  private readonly double = new Float64Array(1);
  private readonly halves = new Int32Array(this.double.buffer);

  constructor(memory: SharedArrayBuffer, names: readonly Name[]) {
    assert(memory.byteLength === bytesFor(names), 'the memory matches the published numbers');
    this.names = names;
    this.cells = new Int32Array(memory);
  }

  /** Replaces the whole group. Any double may be published; integers are exact to 2^53. */
  publish(numbers: Numbers<Name>): void {
    const next = (Atomics.load(this.cells, SEQUENCE) + 1) | 0;
    let cell = slotStart(next, this.names);
    for (const name of this.names) {
      this.double[0] = numbers[name];
      for (const half of this.halves) Atomics.store(this.cells, cell++, half);
    }
    Atomics.store(this.cells, SEQUENCE, next);
  }
}

/** A reader of a group. There may be any number of them. */
export class NumbersReader<Name extends string> {
  private readonly names: readonly Name[];
  private readonly cells: Int32Array;
  private readonly double = new Float64Array(1);
  private readonly halves = new Int32Array(this.double.buffer);
  /** The values last read and the sequence number of their publication. */
  private latest: { readonly sequence: number; readonly numbers: Numbers<Name> } | undefined;

  constructor(memory: SharedArrayBuffer, names: readonly Name[]) {
    assert(memory.byteLength === bytesFor(names), 'the memory matches the published numbers');
    this.names = names;
    this.cells = new Int32Array(memory);
  }

  /**
   * Returns the latest values. The result is the same object until something new is published, so a repeated call costs
   * one atomic load.
   */
  read(): Numbers<Name> {
    for (;;) {
      const sequence = Atomics.load(this.cells, SEQUENCE);
      if (this.latest?.sequence === sequence) return this.latest.numbers;
      // The copy is valid only if the sequence is unchanged afterwards.
      this.latest = { sequence, numbers: this.readSlot(sequence) };
    }
  }

  private readSlot(sequence: number): Numbers<Name> {
    let cell = slotStart(sequence, this.names);
    const numbers: Partial<Record<Name, number>> = {};
    for (const name of this.names) {
      for (let half = 0; half < HALVES; half++) this.halves[half] = Atomics.load(this.cells, cell++);
      numbers[name] = this.double[0] ?? 0;
    }
    return numbers as Numbers<Name>; // Every name has been set.
  }
}
