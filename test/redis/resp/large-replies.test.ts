/**
 * Tests replies that take long to encode. They are built one piece per event-loop iteration, with the same bytes as in
 * a single pass.
 */
import { expect, test } from 'vitest';
import { encodeFields } from '../../../src/core/store/collections/fields.js';
import { encodeAny } from '../../../src/core/store/collections/hash-answers.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { replyFrom } from '../../../src/redis/exec/direct-command.js';
import { StringList } from '../../../src/redis/resp/large-replies.js';
import { isLarge, type Protocol, type Reply, toEncodedReply } from '../../../src/redis/resp/replies.js';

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
  const reply = replyFrom(command, [Buffer.from('key')], [{ type: 'get', value, version: 1 }]);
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
