/** Keeps the spool of a backup in memory, and reads the strings of a capture. */
import { ByteWriter } from '../../src/base/byte-writer.js';
import { toLatin1 } from '../../src/base/bytes.js';
import { DumpReader } from '../../src/redis/rdb/dump-strings.js';
import { TYPE } from '../../src/redis/rdb/rdb-types.js';
import type { Capture } from '../../src/redis/rdb/write-rdb.js';
import type { Spool } from '../../src/service/collect-capture.js';

export function memorySpool(): Spool {
  const all = new ByteWriter();
  const readSync: Spool['readSync'] = (target, at) => target.set(all.written().subarray(at, at + target.length));
  return {
    reset: () => Promise.resolve(all.clear()),
    append: (bytes) => Promise.resolve(all.raw(bytes).length - bytes.length),
    readSync,
    close: () => Promise.resolve(),
  };
}

/** Encodes every key of a capture, and returns the strings of database 0 by name. */
export function stringsIn(capture: Capture): Record<string, string> {
  const strings: Record<string, string> = {};
  for (const key of capture.keys()) {
    const encoded = Buffer.concat([...key.encode('redis7')]);
    if (key.database !== 0 || encoded[0] !== TYPE.string) continue;
    strings[toLatin1(key.name)] = toLatin1(new DumpReader(encoded.subarray(1), Infinity).string());
  }
  return strings;
}
