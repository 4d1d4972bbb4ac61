/**
 * Tests replies that take long to encode. They are built one piece per event-loop iteration, with the same bytes as in
 * a single pass.
 */
import { expect, test } from 'vitest';
import { finished } from '../../../src/base/paced.js';
import { encodeFields } from '../../../src/protocol/fields.js';
import { encodeAny } from '../../../src/protocol/codecs/any-value.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { replyFrom } from '../../../src/redis/requests/direct-command.js';
import { toEncodedReply } from '../../../src/redis/resp/encode-reply.js';
import { joined, StringList } from '../../../src/redis/resp/large-replies.js';
import { isLarge, type Protocol, type Reply } from '../../../src/redis/resp/replies.js';
import { CommandLookups } from '../../../src/redis/spec/command-lookups.js';
import { newCompressor, openDictionary } from '../../support/compression.js';
import { documents } from '../../support/documents.js';

const FIELDS = encodeFields(
  Array.from({ length: 50_000 }, (_, i) => ({ name: Buffer.from(`f${i}`), value: Buffer.alloc(i % 30, 'v') })),
);

function sent(reply: Reply, protocol: Protocol): Buffer {
  return Buffer.from(toEncodedReply(reply, protocol));
}

test.each([
  ['HGETALL', FIELDS],
  ['HKEYS', FIELDS],
  ['HVALS', FIELDS],
  ['DUMP', encodeAny('hash', FIELDS)],
  ['DUMP', encodeAny(undefined, Buffer.alloc(9_000_000, 'dcache '))],
])('%s yields to the event loop', (name, value) => {
  const command = COMMANDS.get(name.toLowerCase());
  if (command === undefined) throw new Error(`there is ${name}`);
  const reply = replyFrom(command, [Buffer.from('key')], [{ type: 'get', value, version: 1 }], new CommandLookups());
  if (!isLarge(reply)) throw new Error('it is put together at once');
  const pieces = reply.inPieces();
  let iterations = 1;
  let next = pieces.next();
  for (; next.done !== true; next = pieces.next()) iterations++;
  expect(iterations).toBeGreaterThan(2);
  for (const protocol of [2, 3] as const) {
    expect(Buffer.compare(sent(next.value, protocol), sent(reply, protocol))).toBe(0);
  }
});

test('a list of names is encoded correctly at any length', () => {
  for (const count of [0, 1, 50_000]) {
    const names = Array.from({ length: count }, (_, i) => Buffer.from(`key:${i}`));
    const list = new StringList();
    for (const name of names) list.add(name);
    expect(Buffer.compare(sent(list.reply, 2), sent(names, 2))).toBe(0);
  }
});

test('compressed pages are joined in pieces of at most 512 KiB', () => {
  const compressor = newCompressor();
  openDictionary(compressor, 1, documents(0, 4_096));
  const pages = Array.from({ length: 512 }, (_, i) => Buffer.from(documents(i, 4_096)));
  const parts = pages.map((page) => {
    const stored = compressor.compress(page, page.length)!;
    return compressor.decompressLater(stored, 0, stored.length);
  });
  const head = Buffer.from('not compressed');
  const expected = Buffer.concat([head, ...pages]);
  const value = { parts: [head, ...parts], bytes: expected.length, release: () => undefined };
  expect(expected.equals(finished(joined(value)))).toBe(true);
  expect([...joined(value)]).toHaveLength(4);
});
