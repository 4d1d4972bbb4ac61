/** Tests transactions, whose steps execute atomically. */
import { expect, test } from 'vitest';
import { DcacheError } from '../../src/index.js';
import { LIMITS } from '../../src/base/limits.js';
import { failure, freshKey, type KvContext } from './context.js';

export function transactions({ library }: KvContext): void {
  const pair = (): [string, string] => {
    const tag = freshKey();
    return [`{${tag}}a`, `{${tag}}b`];
  };

  test('all steps return results, in order', async () => {
    const [a, b] = pair();
    const steps = library()
      .transaction()
      .set(a, '1')
      .increment(a, 41)
      .append(b, 'x')
      .get(b)
      .expire(b, 60_000)
      .delete(a);
    expect(await steps.execute()).toEqual([true, 42n, 1, 'x', true, true]);
    expect(await library().mget([a, b])).toEqual([undefined, 'x']);
    expect(await library().ttl(b)).toBeGreaterThan(0);
  });

  test('a step that fails on the stored value does not roll back the others', async () => {
    const [a, b] = pair();
    const results = await library().transaction().set(a, 'word').increment(a).set(b, 'set').execute();
    expect(results?.[1]).toBeInstanceOf(DcacheError);
    expect(await library().mget([a, b])).toEqual(['word', 'set']);
  });

  test('aborts if a watched key changed, even if only its TTL did', async () => {
    const [a, b] = pair();
    await library().set(a, '1');
    const seen = await library().inspect(a);
    const move = (): Promise<unknown> => library().transaction().ifUnchanged(a, seen).delete(a).set(b, '1').execute();
    await library().expire(a, 60_000);
    expect(await move()).toBeUndefined();
    await library().persist(a);
    expect(await move()).toEqual([true, true]);
    expect(await library().mget([a, b])).toEqual([undefined, '1']);
    expect(await move()).toBeUndefined();
  });

  test('no update is lost among concurrent conditional transactions', async () => {
    const [a, b] = pair();
    const increment = async (): Promise<void> => {
      for (;;) {
        const [seen, value = '0'] = [await library().inspect(a), await library().get(a)];
        const next = String(Number(value) + 1);
        if (await library().transaction().ifUnchanged(a, seen).set(a, next).set(b, next).execute()) return;
      }
    };
    await Promise.all(Array.from({ length: 8 }, increment));
    expect(await library().mget([a, b])).toEqual(['8', '8']);
  });

  test('an oversized transaction is rejected before any step runs', async () => {
    const [a, b] = pair();
    const half = 'v'.repeat(LIMITS.maxTransactionBytes / 2);
    const tooLarge = library().transaction().set(a, half).set(b, half).execute();
    expect(await failure(tooLarge)).toMatchObject({ code: 'VALUE_TOO_LARGE', outcome: 'not-done' });
    await library().set(b, half);
    // A single append would count only with the pages that it writes.
    const grown = library().transaction().set(a, 'v').append(b, 'v').append(b, 'v').execute();
    expect(await failure(grown)).toMatchObject({ code: 'VALUE_TOO_LARGE', outcome: 'not-done' });
    expect(await library().get(a)).toBeUndefined();
  });
}
