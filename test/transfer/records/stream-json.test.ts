import { expect, test } from 'vitest';
import { writeJsonLine } from '../../../src/transfer/records/record.js';
import { read } from './read.js';

async function dumpOf(json: object): Promise<Record<string, unknown>> {
  const { records } = await read(JSON.stringify({ key: 's', ...json }));
  return JSON.parse(records.map((record) => writeJsonLine({ ...record, version: 1, ttlMs: null }, 0)).join()) as Record<
    string,
    unknown
  >;
}

test('a stream keeps its counters and groups, in the readable and in the stored form', async () => {
  const consumers = [{ name: 'ann', seenMs: 9, activeMs: 8 }];
  const pending = [{ id: '1-1', consumer: 'ann', deliveredMs: 8, deliveries: 2 }];
  const groups = [{ name: 'g', lastId: '1-1', entriesRead: 1, consumers, pending }];
  const entries = [{ id: '1-1', fields: ['a', '1', 'a', '2'] }];
  const stream = { entries, lastId: '5-0', maxDeletedId: '5-0', entriesAdded: 2, groups };
  const dumped = await dumpOf({ stream });
  expect(dumped.streamJson).toEqual(stream);
  expect(await dumpOf({ streamBase64: dumped.streamBase64 })).toEqual(dumped);
  const edited = { base64: true, entries: [{ id: '7-0', fields: ['/w==', 'YQ=='] }] };
  expect(await dumpOf({ ...dumped, streamJson: edited })).toMatchObject({ streamJson: edited });
});

test.each([
  [{ stream: { item: 'pears' } }, 'unknown member "item"'],
  [{ stream: [{ id: '*', fields: { a: 'b' } }] }, '"*" is not an ID'],
  [{ stream: [{ id: '0-0', fields: { a: 'b' } }] }, 'is not above 0-0'],
  [{ stream: [{ id: '1-0', fields: ['a'] }] }, 'needs fields'],
  [{ streamBase64: { 'cw==': 'AAE=' } }, 'was not written by'],
])('%j is refused', async (json, message) => {
  await expect(dumpOf(json)).rejects.toThrow(message);
});
