/** Tests increment, decrement and append. */
import { expect, test } from 'vitest';
import { failure, freshKey, type KvContext } from './context.js';

const MAX = 2n ** 63n - 1n;
const MIN = -(2n ** 63n);

export function numbersAndAppends({ client, bytes }: KvContext): void {
  test('a missing key counts as 0', async () => {
    const key = freshKey();
    expect(await client().increment(key)).toBe(1n);
    expect(await client().increment(key, 41)).toBe(42n);
    expect(await client().decrement(key, 2n)).toBe(40n);
    expect(await client().get(key)).toBe('40');
  });

  test('the value may go below 0 and be changed by 0', async () => {
    const key = freshKey();
    expect(await client().decrement(key, 5)).toBe(-5n);
    expect(await client().increment(key, 0)).toBe(-5n);
    expect(await client().get(key)).toBe('-5');
  });

  test('all 64 bits are exact', async () => {
    const key = freshKey();
    await client().set(key, (MAX - 1n).toString());
    expect(await client().increment(key)).toBe(MAX);
    expect(await client().get(key)).toBe('9223372036854775807');
    await client().set(key, '0');
    expect(await client().increment(key, MIN)).toBe(MIN);
    expect(await client().increment(key, MAX)).toBe(-1n);
  });

  test.each([
    ['beyond the largest', MAX, 1n],
    ['beyond the smallest', MIN, -1n],
    ['far beyond', MAX, MAX],
  ])('a sum %s is refused and changes nothing', async (_name, start, by) => {
    const key = freshKey();
    await client().set(key, start.toString());
    expect(await failure(client().increment(key, by))).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'not-done' });
    expect(await client().get(key)).toBe(start.toString());
  });

  test.each(['', ' 1', '1 ', '+1', '01', '-0', '1.0', '1e3', '0x10', 'one', '9223372036854775808'])(
    'a value of "%s" is not an integer and is left unchanged',
    async (value) => {
      const key = freshKey();
      await client().set(key, value);
      expect(await failure(client().increment(key))).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'not-done' });
      expect(await client().get(key)).toBe(value);
    },
  );

  test('concurrent increments are all counted, and each returns a distinct value', async () => {
    const key = freshKey();
    const answers = await Promise.all(Array.from({ length: 100 }, () => client().increment(key)));
    expect(new Set(answers).size).toBe(100);
    expect(await client().get(key)).toBe('100');
  });

  test('append adds at the end and returns the length in bytes', async () => {
    const key = freshKey();
    expect(await client().append(key, 'ä')).toBe(2);
    expect(await client().append(key, '')).toBe(2);
    expect(await client().append(key, 'bc')).toBe(4);
    expect(await client().get(key)).toBe('äbc');
  });

  test('append accepts arbitrary bytes', async () => {
    const key = freshKey();
    await bytes().append(key, Buffer.from([0xff]));
    await bytes().append(key, Buffer.from([0x00, 0x80]));
    expect(await bytes().get(key)).toEqual(Buffer.from([0xff, 0x00, 0x80]));
  });

  test('an empty append to a missing key creates an empty value', async () => {
    const key = freshKey();
    expect(await client().append(key, '')).toBe(0);
    expect(await client().get(key)).toBe('');
  });

  test('decimal numbers are added exactly', async () => {
    const key = freshKey();
    expect(await client().add(key, 1)).toBe('1');
    expect(await client().add(key, '-1.1')).toBe('-0.1');
    expect(await client().add(key, '0.30000000000000004')).toBe('0.20000000000000004');
    expect(await client().add(key, '1e3')).toBe('1000.20000000000000004');
    await client().set(key, 'one');
    expect(await failure(client().add(key, 1))).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'not-done' });
    expect(await client().get(key)).toBe('one');
  });

  test('a part of a value is read and written', async () => {
    const key = freshKey();
    expect(await client().setRange(key, 2, 'ship')).toBe(6);
    expect(await client().get(key)).toBe('\0\0ship');
    expect(await client().setRange(key, 0, 'fl')).toBe(6);
    const part = async (first: number, last: number): Promise<string> =>
      String(await client().getRange(key, first, last));
    expect(await part(0, -1)).toBe('flship');
    expect(await part(2, 3)).toBe('sh');
    expect(await part(-4, 99)).toBe('ship');
    expect(await part(4, 3)).toBe('');
  });

  test('exactly one of several clients gets a value that they all get and delete', async () => {
    const key = freshKey();
    await client().set(key, 'v');
    const taken = await Promise.all(Array.from({ length: 20 }, () => client().getAndDelete(key)));
    expect(taken.filter((value) => value !== undefined)).toEqual(['v']);
    expect(await client().exists(key)).toBe(false);
  });
}
