import { expect, test } from 'vitest';
import { ByteReader } from '../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../src/base/byte-writer.js';
import { readAnswer, writeAnswer } from '../../../src/protocol/codecs/answer-codec.js';
import { readRequest, writeRequest } from '../../../src/protocol/codecs/request-codec.js';
import type { KvRequest } from '../../../src/protocol/requests.js';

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

test('a bounded scan carries its bound, and its page the entries that it has examined', () => {
  const key = Uint8Array.of(1);
  const scan = {
    type: 'scan',
    prefix: key,
    cursor: key,
    limit: 5,
    withValues: false,
    partition: 2,
    maxVisits: 900,
  } as const;
  expect(readRequest(new ByteReader(encoded(scan)))).toEqual(scan);
  const entry = { key, value: key, version: 1, ttlMs: null, as: 'json' } as const;
  for (const entries of [[], [entry]]) {
    const page = { type: 'scan', entries, cursor: key, visits: 300 } as const;
    const writer = new ByteWriter();
    writeAnswer(writer, page);
    expect(readAnswer(new ByteReader(writer.finish()))).toEqual(page);
  }
});
