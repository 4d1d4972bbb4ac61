import { expect, test } from 'vitest';
import { ByteReader } from '../../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { readRequest, writeRequest } from '../../../../src/core/store/codecs/request-codec.js';
import type { KvRequest } from '../../../../src/core/store/requests.js';

function encoded(request: KvRequest): Uint8Array {
  const writer = new ByteWriter();
  writeRequest(writer, request);
  return writer.finish();
}

test('the position of a flush travels only with an ID, because older nodes would drop the link', () => {
  const flush = { type: 'flush', database: 1 } as const;
  const writeId = { stream: 2 ** 47, sequence: 300, acknowledged: 7, action: 'execute' } as const;
  const resumed = { ...flush, fromTag: -5, writeId };
  expect(readRequest(new ByteReader(encoded(resumed)))).toEqual(resumed);
  expect(encoded({ ...flush, fromTag: -5 })).toEqual(encoded(flush));
});
