/** Compares the reader of short strings with the general one, on valid and damaged files. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { DATABASES, keyIn } from '../../../src/protocol/databases.js';
import { lengthBytes } from '../../../src/redis/rdb/dump-strings.js';
import { RdbReader } from '../../../src/redis/rdb/read-rdb.js';
import type { OnShortString } from '../../../src/redis/rdb/short-strings.js';
import { IN_MEMORY } from '../../../src/redis/scratch/scratch.js';
import { runs } from '../../support/effort.js';
import { ENTRIES, inChunks, rdbOf } from './rdb-samples.js';

const lengthOf = (length: number): string => toLatin1(lengthBytes(length));
const plain = (text: string): string => lengthOf(text.length) + text;

function integer(value: number, width: number): string {
  const bytes = Buffer.alloc(width);
  bytes.writeIntLE(value, 0, width);
  return String.fromCharCode(0xc0 + (width >> 1)) + toLatin1(bytes);
}

/** Two literal bytes, and back-references that repeat them. */
function compressed(references: number): string {
  const stream = `\x01ab${'\xe0\xff\x01'.repeat(references)}`;
  return `\xc3${lengthOf(stream.length)}${lengthOf(2 + 264 * references)}${stream}`;
}

const someString = fc.oneof(
  { weight: 4, arbitrary: fc.string({ maxLength: 80 }).map(plain) },
  fc.constantFrom(300, 1_024, 1_025, 16_384, 16_385).map((length) => plain('x'.repeat(length))),
  ...[1, 2, 4].map((width) =>
    fc.integer({ min: -(2 ** (8 * width - 1)), max: 2 ** (8 * width - 1) - 1 }).map((value) => integer(value, width)),
  ),
  fc.constantFrom(0, 1, 3, 4, 62, 63).map(compressed),
);
const someExpiry = fc.constantFrom(
  '',
  '',
  '\xfc\x01\x02\x03\x04\x05\x01\0\0',
  `\xfc${'\xff'.repeat(8)}`,
  '\xfd\x01\x02\x03\x04',
);
const someUse = fc.constantFrom('', '', '\xf9\x05', '\xf8\x07', '\xf8\x80\0\x01\0\0');
const someEntry = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .tuple(someExpiry, someUse, someString, someString)
      .map(([at, use, key, value]) => `${at}${use}\0${key}${value}`),
  },
  fc.constantFrom(0, 3, 9, 16).map((database) => `\xfe${lengthOf(database)}`),
  fc.constantFrom(...Object.values(ENTRIES)),
);

/** Returns each key in the store's form with its value and expiry time, or that the file is refused. */
async function keysOf(file: Uint8Array, chunkBytes: number, accepts?: () => boolean): Promise<string[] | 'refused'> {
  const keys: string[] = [];
  const onShortString: OnShortString = (string) => {
    if (!accepts?.()) return false;
    string.moveTo(string.database);
    const key = string.keyBytes.subarray(string.keyStart, string.keyEnd);
    const value = string.valueBytes.subarray(string.valueStart, string.valueEnd);
    return keys.push([toLatin1(key), string.expiresAtMs, toLatin1(value)].join()) > 0;
  };
  const chunks = inChunks(file, chunkBytes)[Symbol.asyncIterator]();
  try {
    for await (const entries of new RdbReader(IN_MEMORY).readBatches(chunks, accepts && onShortString)) {
      for (const entry of entries) {
        if (entry.type !== 'key') continue;
        const { database, name, expiresAtMs = Infinity, value } = entry;
        const content = typeof value === 'string' ? value : value.dataType === 'string' ? toLatin1(value.bytes()) : '';
        keys.push([toLatin1(database < DATABASES ? keyIn(database, name) : name), expiresAtMs, content].join());
      }
    }
  } catch (error) {
    if (error instanceof DcacheError) return 'refused';
    throw error;
  }
  return keys.sort();
}

const someFile = fc.array(someEntry, { maxLength: 30 }).map((entries) => rdbOf(entries));
const someChunks = fc.constantFrom(97, 4_000, 1 << 20);

test('it finds the keys that the general reader finds, also if some are declined', async () => {
  let accepted = 0;
  await fc.assert(
    fc.asyncProperty(someFile, someChunks, fc.constantFrom(3, 1_000), async (file, chunkBytes, declinesEvery) => {
      const expected = await keysOf(file, chunkBytes);
      expect(expected).not.toBe('refused');
      expect(await keysOf(file, chunkBytes, () => ++accepted % declinesEvery > 0)).toEqual(expected);
    }),
    { numRuns: runs(300) },
  );
  expect(accepted).toBeGreaterThan(100);
});

test('it reads a damaged file without a checksum as the general reader does', async () => {
  const changes = fc.array(fc.tuple(fc.nat(400), fc.nat(255)), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.asyncProperty(someFile, someChunks, changes, async (file, chunkBytes, all) => {
      for (const [at, byte] of all) file[9 + (at % (file.length - 9))] = byte;
      file.fill(0, file.length - 8);
      expect(await keysOf(file, chunkBytes, () => true)).toEqual(await keysOf(file, chunkBytes));
    }),
    { numRuns: runs(1_000) },
  );
});

test('the checksum covers its keys', async () => {
  const file = rdbOf([`\0${plain('key')}${plain('value')}`]);
  file[file.indexOf('value')] = 0x56;
  expect(await keysOf(file, 1_000, () => true)).toBe('refused');
});
