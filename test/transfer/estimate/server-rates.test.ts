import { expect, test } from 'vitest';
import { type ObservedRates, observeRates } from '../../../src/transfer/estimate/server-rates.js';

type Calls = Readonly<Record<string, number>>;

/** Observes two servers with these statistics for two seconds. */
function observe(before: Calls, after: Calls): Promise<ObservedRates> {
  let calls = before;
  const info = () =>
    Promise.resolve(new Map(Object.entries(calls).map(([name, n]) => [`cmdstat_${name}`, `calls=${n},usec=9`])));
  return observeRates([{ info }, { info }], () => {
    calls = after;
    return Promise.resolve(2_000);
  });
}

test('sums the new calls of all servers by kind', async () => {
  const after = { get: 150, 'JSON.GET': 1, hset: 7, mget: 2, msetnx: 3, evalsha: 4, ping: 99, 'client|list': 9 };
  expect((await observe({ get: 100 }, after)).rates).toEqual({ reads: 51, writes: 7, mgets: 2, msets: 3, scripts: 4 });
});

test.each<[string, Calls, Calls]>([
  ['does not report', {}, {}],
  ['was idle', { get: 5 }, { get: 5, info: 1 }],
  ['were reset', { get: 5 }, { set: 1 }],
])('gives no rates, with the note "%s"', async (note, before, after) => {
  const { rates, notes } = await observe(before, after);
  expect(rates).toBeUndefined();
  expect(notes.join()).toContain(note);
});
