/** Transfers strings. A record has `value` or `valueBase64`. */
import type { Hash } from 'node:crypto';
import { formatValue } from '../../base/bytes.js';
import { add, call, PAGE_BYTES, type Reads } from './paged-reads.js';
import type { StringTransfer } from './transfer-type.js';

export const STRING: StringTransfer = {
  format: formatValue,
  // No member marks a string, which is the default.
  parse: () => undefined,
  digest: readString,
  lengthCall: (key) => ['strlen', key],
  async sample(ask, key, length, rangesOf) {
    const blocks = await ask(rangesOf(length).map(([start, end]) => ['getrangeBuffer', key, start, end - 1]));
    return blocks === undefined ? 'gone' : { length, blocks: blocks as Buffer[] };
  },
};

function* readString(key: Buffer, hash: Hash): Reads {
  for (let from = 0; ; from += PAGE_BYTES) {
    const bytes = yield* call<Buffer>('GETRANGE', key, from, from + PAGE_BYTES - 1);
    // Equal HyperLogLogs may differ in their encoding and their cached count.
    const count = from === 0 && bytes.toString('latin1', 0, 4) === 'HYLL' ? yield ['pfcount', key] : undefined;
    add(hash, typeof count === 'number' ? count : bytes);
    if (bytes.length < PAGE_BYTES) return;
  }
}
