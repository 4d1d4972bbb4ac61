/**
 * Tests the two storage formats of consumer groups. They give the same replies, also side by side, and the indexed
 * format has bounded costs.
 */
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { Stream, type StreamWriter } from '../../../../src/core/types/stream.js';
import { fieldsIn } from '../../../../src/protocol/fields.js';
import { requestBytes } from '../../../../src/protocol/request-sizes.js';
import type { Protocol } from '../../../../src/redis/resp/replies.js';
import { runs } from '../../../support/effort.js';
import { CommandFixture } from '../commands-on-a-store.js';

/** Can write consumer groups without indexes, as the data of early releases has them. */
class StreamStore extends CommandFixture {
  isIndexing = true;

  override run(words: readonly string[], protocol?: Protocol): string {
    return this.inItsFormat(() => super.run(words, protocol));
  }

  inItsFormat<Result>(work: () => Result): Result {
    const streams = Stream.prototype as unknown as StreamWriter;
    const getter = this.isIndexing ? undefined : vi.spyOn(streams, 'indexesGroups', 'get').mockReturnValue(false);
    try {
      return work();
    } finally {
      getter?.mockRestore();
    }
  }
}

function newStore(isIndexing: boolean): StreamStore {
  const store = Object.assign(new StreamStore(), { isIndexing });
  store.cache.nowMs = 1_700_000_000_000;
  return store;
}

/** The fields of stream `s`, each as its name and value in hexadecimal. */
function storedFields({ cache }: CommandFixture): readonly string[] {
  const reply = cache.answer({ type: 'get', key: Buffer.from('s'), hash: { type: 'all', of: 'stream' } });
  const fields = reply.type === 'get' && reply.value !== null ? fieldsIn(reply.value) : [];
  return fields
    .map(({ name, value }) => [name, value].map((bytes) => Buffer.from(bytes).toString('hex')).join('='))
    .sort();
}

test('a group that is stored exactly as by release 0.3.0 stays in use', () => {
  const store = newStore(false);
  for (const line of ['xadd s 1-1 f a', 'xadd s 2-1 f b', 'xadd s 3-1 f c', 'xgroup create s g 0']) store.line(line);
  store.line('xreadgroup group g ann count 2 streams s >');
  store.line('xreadgroup group g ben streams s >');
  store.line('xack s g 1-1');
  expect(storedFields(store)).toEqual([
    '6330=0000000000000003000000000000000104020003616e6e80d095ffbc3180d095ffbc3101010362656e80d095ffbc3180d095ffbc3101',
    '67=01000167',
    '69303a00000000000000020000000000000001=0080d095ffbc3101',
    '69303a00000000000000030000000000000001=0180d095ffbc3101',
    '6f303a72=02000110000000000000000200000000000000011000000000000000030000000000000001',
    '72=030001140000000000000001000000000000000101660161140000000000000002000000000000000101660162140000000000000003000000000000000101660163',
    '73=000000000000000300000000000000010000000000000000000000000000000003',
  ]);
  store.isIndexing = true;
  expect(store.line('xreadgroup group g ann streams s 0')).toContain('2-1');
  expect(store.line('xpending s g - + 9').replaceAll(/[*$]\d+ /g, '')).toBe('2-1 ann :0 :2 3-1 ben :0 :1');
});

const ENTRIES = 200;
const someConsumer = fc.nat(4).map((n) => `consumer${n}`);
const someId = fc.integer({ min: 1, max: ENTRIES }).map((n) => `${n}-1`);
const someCommand = fc.tuple(someConsumer, someId, fc.integer({ min: 1, max: 120 })).chain(([consumer, id, count]) => {
  const ids = Array.from({ length: count }, (_, i) => `${Number.parseInt(id) + i}-1`).join(' ');
  return fc.constantFrom(
    `xreadgroup group g ${consumer} count ${count} streams s >`,
    `xreadgroup group g ${consumer} count ${count} streams s >`,
    `xreadgroup group g ${consumer} count ${count} streams s ${id}`,
    `xack s g ${ids}`,
    `xclaim s g ${consumer} 0 ${ids} force justid`,
    `xautoclaim s g ${consumer} 0 ${id} count ${count} justid`,
    `xpending s g ${id} + ${count} ${consumer}`,
    `xgroup delconsumer s g ${consumer}`,
    `xgroup setid s g ${id}`,
    `xdel s ${id}`,
    'xpending s g',
  );
});

test('replies do not depend on when the cluster was upgraded, and a destroyed group leaves no field behind', () => {
  fc.assert(
    fc.property(fc.array(someCommand, { minLength: 10, maxLength: 30 }), fc.nat(15), (commands, upgradeAt) => {
      const [old, upgraded] = [newStore(false), newStore(false)];
      const compare = (line: string): void => expect(upgraded.line(line), line).toBe(old.line(line));
      for (let i = 1; i <= ENTRIES; i++) compare(`xadd s ${i}-1 f v`);
      compare('xgroup create s g 0');
      for (const [i, line] of commands.entries()) {
        if (i === upgradeAt) upgraded.isIndexing = true;
        compare(line);
      }
      compare('xinfo stream s full count 0');
      compare('xgroup destroy s g');
      const names = (store: CommandFixture): readonly string[] =>
        storedFields(store).map((field) => field.split('=')[0] ?? '');
      expect(names(upgraded)).toEqual(names(old));
    }),
    { numRuns: runs(12) },
  );
});

describe.each([
  ['that was created indexed', true],
  ['that an earlier release has filled', false],
])('in a group with 5,000 pending entries and 1,000 consumers %s', (_, isIndexing) => {
  test('the commands of another consumer read and write a few pages', () => {
    const store = newStore(isIndexing);
    store.line('xgroup create s g 0 mkstream');
    const fill = `for i = ARGV[1], ARGV[1] + 9 do
      for j = 1, 5 do redis.call('XADD', KEYS[1], i .. '-' .. j, 'f', 'v') end
      redis.call('XREADGROUP', 'GROUP', 'g', string.rep('.', 60) .. i, 'STREAMS', KEYS[1], '>') end`;
    for (let i = 1; i <= 1_000; i += 10)
      expect(store.inItsFormat(() => store.cache.run(fill, { keys: ['s'], args: [String(i)] }))).toBe('$-1\r\n');
    store.isIndexing = true;
    // Each of these moves some inline consumers to their own fields.
    for (let i = 0; i < 10; i++) store.line('xreadgroup group g new streams s >');
    store.line('xadd s 2000-1 f v');
    const read = vi.spyOn(store.cache.store, 'read');
    const apply = vi.spyOn(store.cache.store, 'apply');
    for (const [line, reply] of [
      ['xreadgroup group g new streams s >', '2000-1'],
      ['xreadgroup group g new streams s 0', '2000-1'],
      ['xpending s g - + 10 new', '2000-1'],
      ['xack s g 2000-1', ':1'],
      ['xinfo groups s', ':1001'],
      ['xgroup delconsumer s g new', ':0'],
    ] as const) {
      read.mockClear();
      apply.mockClear();
      expect(store.line(line)).toContain(reply);
      const answers = read.mock.results.flatMap((result) => (result.type === 'return' ? [result.value] : []));
      const readBytes = answers.reduce((sum, each) => sum + (each.type === 'get' ? (each.value?.length ?? 0) : 0), 0);
      const writtenBytes = apply.mock.calls.reduce(
        (sum, [write]) => sum + (write.type === 'transaction' ? requestBytes(write) : Infinity),
        0,
      );
      expect(readBytes + writtenBytes, line).toBeLessThan(20_000);
    }
  });
});

test('an entry that was delivered while the clock was ahead can be listed and claimed after the correction', () => {
  const store = newStore(true);
  for (const line of ['xadd s 1-1 f a', 'xadd s 2-1 f b', 'xgroup create s g 0']) store.line(line);
  store.line('xreadgroup group g ann streams s >');
  vi.spyOn(Date, 'now').mockReturnValue(Date.now() - 3_600_000);
  expect(store.line('xpending s g - + 9')).toContain('1-1');
  expect(store.line('xclaim s g ben 0 1-1 justid')).toContain('1-1');
  expect(store.line('xautoclaim s g ben 0 2-1 justid')).toContain('2-1');
});
