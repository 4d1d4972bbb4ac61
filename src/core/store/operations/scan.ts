/**
 * This module defines the requests that cover all keys. The store itself executes `scan` and `count` (scan-page.ts),
 * and also `flush`.
 */
import { invalid } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { ALL_DATABASES } from '../databases.js';
import { FIRST_TAG } from '../index/hash-index.js';
import { checkInteger } from '../request-checks.js';
import type { Command, LoggedCommand, RequestOf } from './command.js';

const KIND = { flush: 6, 'flush-database': 30 } as const;

export const scan = {
  check({ prefix, cursor, limit }) {
    if (prefix.length > LIMITS.maxKeyBytes)
      throw invalid(`the prefix is longer than a key can be (${LIMITS.maxKeyBytes} bytes)`);
    if (cursor.length > LIMITS.maxCursorBytes)
      throw invalid(`the cursor has ${cursor.length} bytes, at most ${LIMITS.maxCursorBytes} are allowed`);
    checkInteger('the page limit', limit, 1, LIMITS.maxScanPage);
  },
  requiresVersion2: () => false,
} satisfies Command<RequestOf<'scan'>>;

export const count = { check: () => undefined, requiresVersion2: () => false } satisfies Command<RequestOf<'count'>>;

export const flush = {
  kinds: [KIND.flush, KIND['flush-database']],
  check({ database = 0 }) {
    checkInteger('the database', database, 0, ALL_DATABASES);
  },
  requiresVersion2: () => false,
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
