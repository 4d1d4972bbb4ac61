/** Tests scripts that overwrite parts of strings against a plain array. */
import { expect, test } from 'vitest';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { overwritten } from '../../../../src/core/store/operations/append.js';
import { EmptyCache } from '../../../redis/scripts/empty-cache.js';

test.each([3_000, 20_000, 70_000])('patches mix with other writes to a string of up to %i bytes', (size) => {
  const [cache, random] = [new EmptyCache(), new Prng(size)];
  let model: Uint8Array = EMPTY_BYTES;
  let ttl = -1;
  const call = (name: string, ...args: (string | number)[]): string =>
    `redis.call(${[name, 'k', ...args].map((word) => `'${word}'`).join()})`;
  const step = (): string => {
    const [kind, at] = [random.below(12), random.below(size)];
    const text = String(at).repeat(random.chance(1, 4) ? 500 : 1);
    if (kind < 2) {
      [model, ttl] = [kind === 0 ? EMPTY_BYTES : fromLatin1(text), -1];
      return kind === 0 ? call('DEL') : call('SET', text);
    }
    if (kind < 4) {
      if (model.length > 0) ttl = kind === 2 ? at + 1 : -1;
      return kind === 2 ? call('PEXPIRE', at + 1) : call('PERSIST');
    }
    if (kind === 4)
      return `assert(#${call('GETRANGE', 0, at)}:gsub('%z+', '') == ${model.subarray(0, at + 1).filter(Boolean).length})`;
    model = overwritten(model, kind === 5 ? model.length : at, fromLatin1(text));
    return kind === 5 ? call('APPEND', text) : call('SETRANGE', at, text);
  };
  for (let round = 0; round < 150; round++) {
    expect(cache.run(Array.from({ length: random.between(1, 6) }, step).join(' '), { keys: ['k'] })).toBe('$-1\r\n');
    expect((cache.get('k') ?? '') === toLatin1(model)).toBe(true);
    expect(cache.run(`return ${call('PTTL')}`, { keys: ['k'] })).toBe(`:${model.length === 0 ? -2 : ttl}\r\n`);
  }
});
