/** Tests the limit on the names that KEYS finds in a script. */
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { buildLists } from '../../../src/redis/executor/key-lists.js';

test('names of more than the bytes of an atomic unit are refused', async () => {
  const name = new Uint8Array(LIMITS.maxKeyBytes - 1);
  const pattern = Buffer.from('*');
  const listed = {
    database: 1,
    pattern,
    names: Array<Uint8Array>(LIMITS.maxAtomicBytes / LIMITS.maxKeyBytes - 1).fill(name),
  };
  const add = (names: readonly Uint8Array[]): Promise<unknown> =>
    buildLists([listed], [{ database: 0, pattern }], () => Readable.from(names));
  await expect(add([name])).resolves.toHaveLength(2);
  await expect(add([name, name])).rejects.toThrow('use SCAN outside the script');
});
