/** Builds a long string from many parts, without a long join at the end or an object for each part. */
import type { Paced } from '../../base/paced.js';
import type { Machine } from './machine.js';

const PARTS_PER_BLOCK = 1_024;
/** The number of characters that a library function transforms between two pauses. */
export const PIECE_LENGTH = 32 * 1024;

export class TextBuilder {
  private readonly machine: Machine;
  private readonly blocks: string[] = [];
  private parts: string[] = [];
  private length = 0;
  private blockStart = 0;

  constructor(machine: Machine) {
    this.machine = machine;
  }

  add(part: string): void {
    this.length += part.length;
    this.machine.checkLength(this.length);
    if (this.parts.push(part) < PARTS_PER_BLOCK && this.length - this.blockStart < PIECE_LENGTH) return;
    this.blocks.push(this.parts.join(''));
    this.parts = [];
    this.blockStart = this.length;
  }

  /** Adds a text that is transformed piece by piece. */
  *addMapped(text: string, map: (piece: string, at: number) => string): Paced<void> {
    for (let at = 0; at < text.length; at += PIECE_LENGTH) {
      this.add(map(text.slice(at, at + PIECE_LENGTH), at));
      if (this.machine.isPauseDue) yield;
    }
  }

  finish(): string {
    if (this.blocks.length === 0) return this.parts.join('');
    this.machine.onAllocation?.(this.length);
    return [...this.blocks, ...this.parts].join('');
  }
}
