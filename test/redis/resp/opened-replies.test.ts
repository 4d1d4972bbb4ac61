import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { type Opening, openingOf, writeOpenedReply } from '../../../src/redis/resp/opened-replies.js';
import { errorReply, type Reply } from '../../../src/redis/resp/replies.js';
import { ReplyBuffer } from '../../../src/redis/resp/reply-buffer.js';

const encoded = (text: string): Reply => ({ type: 'encoded', bytes: Buffer.from(text) });

test.each<[Opening, Reply, string]>([
  ['*', ['a', null], '*2\r\n$1\r\na\r\n_\r\n'],
  ['*', encoded('*0\r\n'), '*0\r\n'],
  ['*', { type: 'parts', parts: [Buffer.alloc(0), Buffer.from('*0\r\n')] }, '*0\r\n'],
  ['%', { type: 'map', entries: [[1, 2]] }, '%1\r\n:1\r\n:2\r\n'],
  ['*', errorReply('ERR no'), '*1\r\n-ERR no\r\n'],
  ['~', encoded('-ERR no\r\n'), '~1\r\n-ERR no\r\n'],
  ['%', errorReply('ERR no'), '%1\r\n+error\r\n-ERR no\r\n'],
  ['*', Buffer.from('a'), '*1\r\n$1\r\na\r\n'],
])('after %s, the rest of %j completes one reply', (opening, reply, expected) => {
  const output = new ReplyBuffer();
  writeOpenedReply(output, reply, 3, opening);
  const parts = output.take().filter((part) => part instanceof Uint8Array);
  expect(opening + Buffer.concat(parts).toString()).toBe(expected);
});

test('only reads that never block have an opening', () => {
  const opened = [...COMMANDS.values()].filter(({ name }) => openingOf(name, 2) !== undefined);
  const others = opened.filter(({ flags }) => !flags.includes('readonly') || flags.includes('blocking'));
  expect([opened.length, others.map(({ name }) => name)]).toEqual([32, ['exec']]);
});
