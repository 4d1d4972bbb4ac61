/** Tests hashes written by Redis clients, and how the client library reports them. */
import { expect, test } from 'vitest';
import { DcacheClient } from '../../src/index.js';
import { failure, freshKey, type KvContext } from './context.js';

/** This many fields split a hash into buckets. */
const MANY = 2_000;

export function manyFields(value = 'value'): Record<string, string> {
  return Object.fromEntries(Array.from({ length: MANY }, (_, i) => [`field ${i}`, `${value} ${i}`]));
}

export function hashes({ redis, endpoints }: KvContext): void {
  test('fields are set, read and deleted, few or many', async () => {
    for (const fields of [{ a: '1', b: '' }, manyFields()]) {
      const key = freshKey();
      const names = Object.keys(fields);
      const [first = '', second = ''] = names;
      expect(await redis().setFields(key, fields)).toBe(names.length);
      expect(await redis().setFields(key, { [first]: 'changed', new: 'v' })).toBe(1);
      expect(await redis().getFields(key, [first, 'none', 'new'])).toEqual(['changed', undefined, 'v']);
      expect(await redis().allFields(key)).toEqual({ ...fields, [first]: 'changed', new: 'v' });
      expect(await redis().deleteFields(key, [second, 'none'])).toBe(1);
      expect(await redis().getFields(key, [second])).toEqual([undefined]);
      expect(await redis().deleteFields(key, [...names, 'new'])).toBe(names.length);
      expect(await redis().exists(key)).toBe(false);
    }
  });

  test('concurrent increments of one field are all counted', async () => {
    const key = freshKey();
    await redis().setFields(key, manyFields());
    const answers = await Promise.all(Array.from({ length: 50 }, () => redis().incrementField(key, 'count')));
    expect(new Set(answers).size).toBe(50);
    expect(await redis().getFields(key, ['count'])).toEqual(['50']);
  });

  test('the client library reports a key as a hash, and deletes it', async () => {
    const key = freshKey();
    await redis().setFields(key, { a: '1' });
    const library = new DcacheClient({ endpoints: [...endpoints()], timeoutMs: 15_000 });
    try {
      const calls = [library.get(key), library.append(key, 'v'), library.getOrSet(key, () => 'made')];
      for (const refusal of await Promise.all(calls.map(failure))) {
        expect(refusal).toMatchObject({ code: 'WRONG_TYPE', outcome: 'not-done' });
      }
      expect(await library.exists(key)).toBe(true);
      expect(await library.delete(key)).toBe(true);
    } finally {
      await library.close();
    }
  });
}
