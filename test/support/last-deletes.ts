/** Builds the transactions with final deletes that releases up to 0.11.0 logged in raft mode. */
import { ByteWriter } from '../../src/base/byte-writer.js';
import { fromLatin1 } from '../../src/base/bytes.js';
import { ALWAYS, type KvRequest, NO_EXPIRY } from '../../src/protocol/requests.js';

export function encodeLastDeletes(keys: readonly string[]): Uint8Array {
  const writer = new ByteWriter();
  for (const key of keys) writer.lengthAndBytes(fromLatin1(key));
  return writer.written();
}

/** Sets one key and deletes others, provided that it is the first write of the entry at `atIndex`. */
export function setAndDelete(name: string, value: string, deleted: readonly string[], atIndex: number): KvRequest {
  const key = fromLatin1(name);
  return {
    type: 'transaction',
    key,
    unchanged: [],
    requests: [
      { type: 'set', key, value: fromLatin1(value), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false },
    ],
    atIndex,
    lastDeletes: encodeLastDeletes(deleted),
  };
}
