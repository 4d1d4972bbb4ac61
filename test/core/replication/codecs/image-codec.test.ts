import { expect, test } from 'vitest';
import { MalformedBytes } from '../../../../src/base/byte-reader.js';
import type { ReadImage } from '../../../../src/core/replication/codecs/image-codec.js';
import { freeImage } from '../../../../src/core/replication/group-image.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { fileOf, imageIn } from '../../../support/images.js';
import { SMALL_LAYOUT } from '../../store/store-fixture.js';
import { someImage } from '../some-images.js';

const IMAGE = someImage();
const FILE = fileOf(IMAGE);

function read(file: Uint8Array, pool = new SlabPool()): ReadImage {
  return imageIn(file, { pool, layout: SMALL_LAYOUT });
}

test('an image round-trips', () => {
  const image = read(FILE);
  const { incarnations, logStarts, mapIndex, history } = IMAGE;
  expect(image).toMatchObject({ incarnations, logStarts, mapIndex, history, damaged: 0 });
  const [after, before] = [image, IMAGE].map(({ partitions }) =>
    partitions.map(({ store, ...rest }) => ({ ...rest, state: hashOfPartition(store) })),
  );
  expect(after).toEqual(before);
  expect(Buffer.from(fileOf(image)).equals(FILE)).toBe(true);
});

test('a flipped bit costs one block or the file, and no memory', () => {
  const pool = new SlabPool();
  const outcomes = new Set<number | 'refused'>();
  for (let at = 0; at < FILE.length; at += 101) {
    try {
      const image = read(Uint8Array.from(FILE).with(at, (FILE[at] ?? 0) ^ 4), pool);
      outcomes.add(image.damaged);
      freeImage(image);
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error;
      outcomes.add('refused');
    }
  }
  expect([...outcomes]).toEqual(['refused', 1]);
  expect(pool.blockBytes).toBe(0);
});

test('the contributions to a truncated shard are marked as missing', () => {
  const { parity } = read(FILE.subarray(0, -1));
  expect(parity).toEqual({ shards: [], owed: [...IMAGE.parity.owed, { position: 0, number: 1, checksum: -5 }] });
});
