import { expect, test } from 'vitest';
import { type ObservedRates, observeRates, withGivenRates } from '../../../src/transfer/estimate/server-rates.js';

type Calls = Readonly<Record<string, number>>;

/** Observes two servers with these statistics for two seconds. */
function observe(before: Calls, after: Calls, role = 'master'): Promise<ObservedRates> {
  let calls = before;
  const statistics = () => Object.entries(calls).map(([name, n]) => [`cmdstat_${name}`, `calls=${n},usec=9`] as const);
  const info = (section: string) =>
    Promise.resolve(new Map<string, string>(section === 'replication' ? [['role', role]] : statistics()));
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
  ['had no reads or writes', { get: 5 }, { get: 5, publish: 800 }],
  ['were reset', { get: 5 }, { set: 1 }],
])('gives no rates, with the note "%s"', async (note, before, after) => {
  const { rates, notes } = await observe(before, after);
  expect(rates).toBeUndefined();
  expect(notes.join()).toContain(note);
});

test('counts subcommands, and names the load that it cannot count', async () => {
  const after = { ping: 9, 'xinfo|stream': 3, 'xgroup|createconsumer': 4, publish: 800, 'FT.SEARCH': 5 };
  const { rates, notes } = await observe({ ping: 1 }, after, 'slave');
  expect(rates).toMatchObject({ reads: 3, writes: 4 });
  expect(notes.join()).toMatch(/reads at its primary are missing.*800 PUBLISH, 5 FT.SEARCH a second/);
});

test('a given rate replaces the observed one, and the other is 0 only with a note', async () => {
  const observed = await observe({ get: 0 }, { get: 5, mget: 1, set: 7 });
  expect(withGivenRates({ reads: 9 }, observed)).toMatchObject({
    rates: { reads: 9, mgets: 0, writes: 7 },
    notes: observed.notes,
  });
  const unknown = { rates: undefined, notes: [] };
  expect(withGivenRates({ reads: 9 }, unknown).notes).toEqual([expect.stringContaining('no writes')]);
  expect(withGivenRates({ reads: 9, writes: 0 }, unknown).notes).toEqual([]);
});
