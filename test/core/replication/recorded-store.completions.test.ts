import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { decodeHeader } from '../../../src/core/replication/codecs/entry-codec.js';
import { recordedStore } from './entry-fixture.js';

test('no entry ends between the effect of a write and its record (I83 a)', () => {
  const { store, recorder } = recordedStore({ maxEntryBytes: 1 });
  recorder.recordedKey = fromLatin1('own');
  for (const key of ['before', 'own', 'after']) store.set(fromLatin1(key), fromLatin1('value'), 1, 0, 0);
  recorder.completions.uint8(0);
  expect(recorder.takeEntry().map((entry) => decodeHeader(entry).notes?.length)).toEqual([undefined, 1]);
});
