/** This module defines the log encoding of `flush`, which the store itself executes. */
import { readList } from '../../../base/byte-reader.js';
import { LIMITS } from '../../../base/limits.js';
import { FIRST_TAG } from '../index/hash-index.js';
import type { LoggedCommand } from './command.js';
import type { RequestOf } from '../../../protocol/requests.js';

const KIND = { flush: 6, 'flush-database': 30, 'flush-listed': 43 } as const;

export const flush = {
  kinds: [KIND.flush, KIND['flush-database'], KIND['flush-listed']],
  encode(writer, { database, fromTag, listed }) {
    if (listed !== undefined) {
      writer
        .uint8(KIND['flush-listed'])
        .uint8(database ?? 0)
        .varint(listed.tags.length);
      for (const tag of listed.tags) writer.int32(tag);
      writer.uint8(listed.nextTag === undefined ? 0 : 1);
      if (listed.nextTag !== undefined) writer.int32(listed.nextTag);
    } else if (database === undefined && fromTag === undefined) writer.uint8(KIND.flush);
    else
      writer
        .uint8(KIND['flush-database'])
        .uint8(database ?? 0)
        .int32(fromTag ?? FIRST_TAG);
  },
  decode(reader, kind) {
    if (kind === KIND.flush) return { type: 'flush' };
    if (kind === KIND['flush-listed']) {
      const database = reader.uint8();
      const tags = readList(reader, () => reader.int32(), LIMITS.maxFlushStepKeys);
      return { type: 'flush', database, listed: { tags, nextTag: reader.uint8() === 0 ? undefined : reader.int32() } };
    }
    const [database, fromTag] = [reader.uint8(), reader.int32()];
    return { type: 'flush', database, ...(fromTag === FIRST_TAG ? {} : { fromTag }) };
  },
} satisfies LoggedCommand<RequestOf<'flush'>>;
