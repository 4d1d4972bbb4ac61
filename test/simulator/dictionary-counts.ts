/** Counts the dictionaries that were added and dropped in a run, as reported to the nodes. */
import type { Dictionaries } from '../../src/core/cluster/dictionaries/dictionaries.js';

export class DictionaryCounts {
  private made = 0;
  private dropped = 0;

  onDictionaries({ next, list }: Dictionaries): void {
    this.made = Math.max(this.made, next - 1);
    this.dropped = Math.max(this.dropped, next - 1 - list.length);
  }

  counts(): Readonly<Record<string, number>> {
    return { 'dictionaries made': this.made, 'dictionaries that nothing needed any more': this.dropped };
  }
}
