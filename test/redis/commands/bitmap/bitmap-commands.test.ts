import { expect, test } from 'vitest';
import { CommandFixture } from '../commands-on-a-store.js';

test.each([0, 1])('BITPOS finds a %i after uniform blocks, and ignores one before its range', (bit) => {
  const redis = new CommandFixture();
  for (const offset of [5, 32_767, 32_768, 131_072, 799_999]) {
    redis.run(['set', 'k', (bit === 1 ? '\0' : '\xff').repeat(100_000)]);
    redis.line(`setbit k ${offset} ${bit}`);
    expect(redis.line(`bitpos k ${bit} 3 -1 bit`)).toBe(`:${offset}`);
    expect(redis.line(`bitpos k ${bit} ${offset + 1} -1 bit`)).toBe(':-1');
  }
});

test.each([127, 128, 1_003])('BITOP combines all of %i bytes', (length) => {
  const redis = new CommandFixture();
  redis.line(`mset a ${'a'.repeat(length)} bb ${'b'.repeat(length + 2)}`);
  redis.line('bitop or c a bb');
  expect(redis.line('get c')).toBe(`$${length + 2} ${'c'.repeat(length)}bb`);
});
