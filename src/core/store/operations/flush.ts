/** This module defines the log encoding of `flush`, which the store itself executes. */
import { FIRST_TAG } from '../index/hash-index.js';
import type { LoggedCommand, RequestOf } from './command.js';

const KIND = { flush: 6, 'flush-database': 30 } as const;

export const flush = {
  kinds: [KIND.flush, KIND['flush-database']],
  encode(writer, { database, fromTag }) {
    if (database === undefined && fromTag === undefined) writer.uint8(KIND.flush);
    else
      writer
        .uint8(KIND['flush-database'])
        .uint8(database ?? 0)
        .int32(fromTag ?? FIRST_TAG);
  },
  decode(reader, kind) {
    if (kind === KIND.flush) return { type: 'flush' };
    const [database, fromTag] = [reader.uint8(), reader.int32()];
    return { type: 'flush', database, ...(fromTag === FIRST_TAG ? {} : { fromTag }) };
  },
} satisfies LoggedCommand<RequestOf<'flush'>>;
