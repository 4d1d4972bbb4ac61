/** Tests what the failed import of a long string leaves behind, and what it reports. */
import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { writeLongString } from '../../../src/transfer/records/long-strings.js';
import { NO_EXPIRY } from '../../../src/protocol/requests.js';
import type { Ask } from '../../../src/service/ask.js';
import { StagedCache } from '../../redis/scripts/staged-cache.js';

/** Each case lists the outcomes of the first requests. A `lost` one is executed but not answered. */
test.each([
  ['refuses the first write', ['refused'], 1, false],
  ['refuses a patch', ['done', 'refused'], 1, false],
  ['refuses a patch and the clean-up', ['done', 'refused', 'refused'], 1, true],
  ['does not answer the first write', ['lost'], 1, true],
  ['does not answer a patch', ['done', 'lost'], 1, true],
  ['refuses a patch and the next attempt', ['done', 'refused', 'refused'], 2, false],
  ['stays down after the first write', ['done', 'refused', 'refused', 'refused'], 2, true],
])('no truncated string goes unreported if the cluster %s', async (_, outcomes, attempts, remains) => {
  const cache = new StagedCache();
  let count = 0;
  const ask: Ask = (request) => {
    const fate = outcomes[count++];
    if (fate === 'refused') return Promise.reject(new DcacheError('NO_LEADER', 'failed'));
    const reply = cache.answer(request);
    if (fate === 'lost') return Promise.reject(new DcacheError('OUTCOME_UNKNOWN', 'failed'));
    return reply.type === 'rejected' ? Promise.reject(new Error(reply.message)) : Promise.resolve(reply);
  };
  const retry = (attempt: () => Promise<void>): Promise<void> => (attempts > 1 ? attempt().catch(attempt) : attempt());
  const written = writeLongString(
    ask,
    Buffer.from('k'),
    { length: 400_000, parts: () => [Buffer.alloc(400_000, 1)] },
    NO_EXPIRY,
    retry,
  );
  await expect(written).rejects.toThrow(remains ? /^failed; k may be truncated/ : /^failed$/);
  expect(cache.get('k') !== null).toBe(remains);
});
