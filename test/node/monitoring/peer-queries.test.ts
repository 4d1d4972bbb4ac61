import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { PeerQueries } from '../../../src/node/monitoring/peer-queries.js';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

/** Queries a node that answers after `answerMs`, and returns the outcome and the time that it took. */
async function ask(queries: PeerQueries, answerMs: number): Promise<unknown> {
  const fromMs = Date.now();
  const query = (_: string, timeoutMs: number): Promise<string> =>
    new Promise((resolve, reject) => {
      setTimeout(resolve, answerMs, 'up');
      setTimeout(reject, timeoutMs, new DcacheError('DEADLINE_EXCEEDED', 'no reply'));
    });
  const outcome = queries.ask({ nodeId: 'n2', clientAddress: 'n2:1' }, query).then((up) => [up, Date.now() - fromMs]);
  await vi.runAllTimersAsync();
  return outcome;
}

test('a late answer is awaited only while the node is alive', async () => {
  expect(await ask(new PeerQueries(() => Date.now() < 1_000), 3_000)).toEqual([undefined, 1_400]);
  expect(await ask(new PeerQueries(() => false), 3_000)).toEqual([undefined, 700]);
  expect(await ask(new PeerQueries(() => true), 1_450)).toEqual(['up', 1_450]);
});

test('a hung node delays only one report, and is awaited again once it has answered', async () => {
  const queries = new PeerQueries(() => true);
  expect(await ask(queries, 60_000)).toEqual([undefined, 1_500]);
  expect(await ask(queries, 1_000)).toEqual([undefined, 700]);
  expect(await ask(queries, 1_000)).toEqual(['up', 1_000]);
});
