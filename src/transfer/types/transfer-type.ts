/** Defines what `kv dump`, `kv load`, `migrate --verify` and `estimate` need to know about a data type. */
import type { Hash } from 'node:crypto';
import type { Field } from '../../protocol/fields.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import type { Json } from '../records/fields.js';
import type { RedisCall } from '../redis-source/connection.js';
import type { AskSource, Reads } from './paged-reads.js';

export interface ParsedValue {
  /** The fields of a collection. The bytes of another type are `value` or `valueBase64` in `others`. */
  readonly fields?: readonly Field[];
  /** The remaining members of the record. */
  readonly others: Json;
}

interface TransferType<Value> {
  /** Returns the members that show the value in a record. */
  readonly format: (value: Value) => Json;
  /** Returns undefined if the record has another type. Throws RecordError. */
  readonly parse: (json: Json) => ParsedValue | undefined;
  /** Adds the logical contents of a key to `hash`, whatever their encoding. */
  readonly digest: (key: Buffer, hash: Hash, scratch: ScratchSpace) => Reads;
  /** Returns the command that counts the elements of a collection, the bytes of a string, or the memory of a document. */
  readonly lengthCall: (key: Buffer) => RedisCall;
}

export interface StringTransfer extends TransferType<Uint8Array> {
  /** Reads ranges of the value, whose ends are exclusive. `size` is the reply to `lengthCall`. */
  readonly sample: (
    ask: AskSource,
    key: Buffer,
    size: number,
    rangesOf: (length: number) => readonly (readonly [start: number, end: number])[],
  ) => Promise<{ readonly length: number; readonly blocks: readonly Uint8Array[] } | 'gone' | 'too large'>;
}

export interface CollectionTransfer extends TransferType<readonly Field[]> {
  /** Replaces `format` in `kv dump`, if that writes more than `kv scan` shows. */
  readonly formatDump?: (fields: readonly Field[]) => Json;
  /** Returns about `wanted` elements as the fields of a collection of their own, and how many they are. */
  readonly sample: (
    ask: AskSource,
    key: Buffer,
    wanted: number,
  ) => Promise<{ readonly fields: readonly Field[]; readonly count: number }>;
  /** Returns the fields of a collection without elements, if the type allows that. */
  readonly emptyFields?: () => readonly Field[];
}
