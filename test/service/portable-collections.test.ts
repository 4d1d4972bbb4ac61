import { expect, test } from 'vitest';
import { EMPTY_BYTES, fromLatin1 } from '../../src/base/bytes.js';
import { finished } from '../../src/base/paced.js';
import { type Field, fieldsIn, valueIn } from '../../src/protocol/fields.js';
import type { ScanEntry } from '../../src/protocol/replies.js';
import { ALWAYS, type KvRequest } from '../../src/protocol/requests.js';
import { elementsIn } from '../../src/core/types/elements.js';
import { ROOT_NAME, TreeRoot } from '../../src/core/types/tree-root.js';
import { fromPortable, toPortable } from '../../src/service/portable-collections.js';
import { CommandFixture } from '../redis/commands/commands-on-a-store.js';

function scanned(...commands: readonly string[]): ScanEntry {
  const redis = new CommandFixture();
  for (const command of commands) redis.line(command);
  const scan = { prefix: EMPTY_BYTES, cursor: EMPTY_BYTES, limit: 1, withValues: true, withHashes: true } as const;
  const reply = redis.cache.store.read({ type: 'scan', ...scan }, 0);
  if (reply.type !== 'scan' || reply.entries[0] === undefined) throw new Error('the scan found no key');
  return reply.entries[0];
}

const formOf = ({ value }: ScanEntry): string => new TreeRoot(valueIn(value, ROOT_NAME)).form;
const NUMBERS = Array.from({ length: 1_000 }, (_, i) => i).join(' ');

test.each([
  ['list', 'deque', [`rpush key ${NUMBERS}`, 'lpush key a', 'lpop key 3', 'rpop key 2', 'lpush key b']],
  ['zset', 'compact', ['zadd key 1 a 2 b']],
] as const)('a scanned %s of the form %s becomes plain, with the same elements', (of, form, commands) => {
  const stored = scanned(...commands);
  const portable = toPortable(stored);
  expect([stored, portable].map(formOf)).toEqual([form, 'plain']);
  expect(finished(elementsIn(of, portable.value))).toEqual(finished(elementsIn(of, stored.value)));
});

test('a loaded sorted set is compacted only if all of its fields arrive together', () => {
  const key = fromLatin1('key');
  const loading = (fields: readonly Field[]): KvRequest => ({
    type: 'transaction',
    key,
    unchanged: [],
    requests: [
      { type: 'delete', key, condition: ALWAYS },
      { type: 'change-hash', key, change: { type: 'set', fields, of: 'zset' } },
    ],
  });
  const stored = scanned('zadd key 1 a 2 b');
  const plain = fieldsIn(toPortable(stored).value);
  expect(fromPortable(loading(plain))).toEqual(loading(fieldsIn(stored.value)));
  for (const fields of [plain.slice(1), [{ name: ROOT_NAME, value: Uint8Array.of(0x80) }]])
    expect(fromPortable(loading(fields))).toEqual(loading(fields));
});
