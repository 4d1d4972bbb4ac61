import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { swapInSteps, transferInSteps } from '../../../src/redis/fallback/transfer-in-steps.js';
import type { Ask, KvAnswer } from '../../../src/service/ask.js';
import { TEMP_KEY_MARKER } from '../../../src/service/whole-collections.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const [FIRST, SECOND, SPARE] = [Buffer.from('first'), Buffer.from('second'), Buffer.from('spare')];

function askOf(cache: EmptyCache, fails: (request: KvRequest) => boolean = () => false): Ask {
  return (request) =>
    fails(request)
      ? Promise.reject(new DcacheError('OVERLOADED', 'injected'))
      : Promise.resolve(cache.answer(request) as KvAnswer);
}

/** Swaps two values while the writes with the given numbers fail. Returns the error's message and the three values. */
async function swap(failing: readonly number[]): Promise<readonly (string | null)[]> {
  const cache = new EmptyCache();
  cache.set('first', '1');
  cache.set('second', '2');
  let writes = 0;
  const ask = askOf(cache, ({ type }) => type === 'set' && failing.includes(++writes));
  const message = await swapInSteps(ask, FIRST, SECOND, SPARE).then(
    () => '',
    (error: Error) => error.message,
  );
  return [message, ...['first', 'second', 'spare'].map((key) => cache.get(key))];
}

const MENTIONS_TEMP_KEY: unknown = expect.stringContaining(TEMP_KEY_MARKER);

test.each([
  [[], ['', '2', '1', null]],
  [[1], ['injected', '1', '2', null]],
  [[2], ['injected', '1', '2', null]],
  [
    [2, 3],
    [MENTIONS_TEMP_KEY, null, '2', '1'],
  ],
  [[3], [MENTIONS_TEMP_KEY, '2', null, '1']],
])('a swap whose writes %j fail is rolled back, or reports where the value is', async (failing, outcome) => {
  expect(await swap(failing)).toEqual(outcome);
});

test('moving a hash that has only expired fields deletes both keys', async () => {
  const cache = new EmptyCache();
  cache.set('second', '2');
  cache.run("redis.call('HSETEX', KEYS[1], 'PX', 10, 'FIELDS', 1, 'f', 'v')", { keys: ['first'] });
  cache.nowMs += 20;
  expect(await transferInSteps(askOf(cache), { from: FIRST, to: SECOND, moves: true, replaces: true }, true)).toBe(
    'done',
  );
  for (const key of [FIRST, SECOND]) expect(cache.answer({ type: 'inspect', key })).toMatchObject({ found: false });
});
