import { tmpdir } from 'node:os';
import { expect, test } from 'vitest';
import { digestsOf } from '../../../src/transfer/migrate/key-digests.js';
import type { RedisCall } from '../../../src/transfer/redis-source/connection.js';

/** Digests one key with little memory, and returns the size of the largest page too. */
async function digestOf(
  type: 'set' | 'list',
  elements: readonly Buffer[],
): Promise<{ digest: unknown; pageBytes: number }> {
  let pageBytes = 0;
  const replyTo = ([, name, , first, second, third]: RedisCall): unknown => {
    if (name === 'TYPE') return type;
    if (name === 'PTTL') return -1;
    const end = type === 'list' ? Number(second) + 1 : Number(first) + Number(third);
    const page = elements.slice(Number(first), end);
    pageBytes = Math.max(
      pageBytes,
      page.reduce((sum, { length }) => sum + length, 0),
    );
    return type === 'list' ? page : [Buffer.from(`${end < elements.length ? end : 0}`), page];
  };
  const scratch = { directory: tmpdir(), memoryBytes: 80_000 };
  const [key] = await digestsOf((redisCalls) => Promise.resolve(redisCalls.map(replyTo)), [Buffer.from('k')], scratch);
  return { digest: key?.digest, pageBytes };
}

const ELEMENTS = Array.from({ length: 3_000 }, (_, i) => Buffer.from(`${i}`));

test('a set that exceeds the memory has one digest, whatever the order and the repetitions of its scan', async () => {
  const { digest } = await digestOf('set', ELEMENTS);
  expect((await digestOf('set', [...ELEMENTS.toReversed(), ...ELEMENTS.slice(5, 900)])).digest).toBe(digest);
  expect((await digestOf('set', ELEMENTS.toSpliced(1_500, 1))).digest).not.toBe(digest);
});

test('every element of a list counts, and large ones are read in short pages', async () => {
  const { digest } = await digestOf('list', ELEMENTS);
  for (const at of [0, 15, 16, 143, 144, 2_999])
    expect((await digestOf('list', ELEMENTS.with(at, Buffer.of()))).digest).not.toBe(digest);
  const { pageBytes } = await digestOf('list', new Array<Buffer>(200).fill(Buffer.alloc(100_000)));
  expect(pageBytes).toBeLessThan(2_000_000);
});

test('documents are equal whatever their spelling and the order of their members, and differ in all else', async () => {
  const distinct = async (...texts: string[]): Promise<number> => {
    const replyTo = ([, name, key]: RedisCall): unknown => (name === 'TYPE' ? 'ReJSON-RL' : name === 'PTTL' ? -1 : key);
    const keys = texts.map((text) => Buffer.from(text));
    const scratch = { directory: tmpdir(), memoryBytes: 80_000 };
    const digests = await digestsOf((redisCalls) => Promise.resolve(redisCalls.map(replyTo)), keys, scratch);
    return new Set(digests.map(({ digest }) => digest)).size;
  };
  expect(await distinct('{"a":[{"x":1e2,"y":"é\\"}"}],"b":{}}', '{"b":{ },"a":[{"y":"\\u00e9\\"}","x":100.0}]}')).toBe(
    1,
  );
  expect(await distinct(...['1e2', '100.0'].map((inner) => '{"a":'.repeat(1_024) + inner + '}'.repeat(1_024)))).toBe(1);
  const different = '1 1.0 "1" [] {} [1,2] [2,1] [12] [[1],2] [[1,2]] {"a":1,"b":2} {"a":2,"b":1} {'.split(' ');
  expect(await distinct(...different, '9007199254740992', '9007199254740993')).toBe(different.length + 2);
});
