/** Holds the fields of one collection in a Map, and counts the accesses. */
import type { CollectionFields } from '../../../src/core/store/keyspace.js';

export class PlainFields implements CollectionFields {
  readonly key = Buffer.from('key');
  allowsCompactTrees = true;
  allowsLargeElements = true;
  readonly fields = new Map<string, Uint8Array>();
  /** The numbers of reads, writes and written bytes since they were last set to 0. */
  reads = 0;
  writes = 0;
  writtenBytes = 0;

  get(name: string): Uint8Array | undefined {
    this.reads++;
    return this.fields.get(name);
  }

  set(name: string, value: Uint8Array): void {
    this.writes++;
    this.writtenBytes += value.length;
    this.fields.set(name, value);
  }

  delete(name: string): void {
    this.fields.delete(name);
  }

  save(): void {
    // Changes take effect immediately.
  }
}
