import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { estimateSavedBytes } from '../../../../src/core/store/compression/saved-bytes.js';
import { seedOfCluster, SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { newCompressor, openDictionary } from '../../../support/compression.js';
import { withNewestFormats } from '../../../support/newest-formats.js';

test('a sample comes close to the saving, and flushed values do not count', () => {
  const compressor = newCompressor();
  openDictionary(compressor, 1, 'common');
  const store = withNewestFormats(new SegmentStore({ hash: new SipKeyHash(seedOfCluster('c')), compressor }));
  const value = fromLatin1('common'.repeat(50));
  const stored = compressor.compress(value, Infinity)!;
  for (let i = 1; i <= 4_000; i++)
    store.set(fromLatin1(`k${i}`), i > 2_000 ? stored : value, i, 0, 0, undefined, i > 2_000);
  const savedBytes = 2_000 * (value.length - stored.length);
  expect(estimateSavedBytes(store, Infinity)).toBe(savedBytes);
  expect(Math.abs(estimateSavedBytes(store, 1_000) / savedBytes - 1)).toBeLessThan(0.1);
  store.flush(4_001);
  expect(estimateSavedBytes(store, Infinity)).toBe(0);
});
