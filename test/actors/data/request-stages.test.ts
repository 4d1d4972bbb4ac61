import { expect, test } from 'vitest';
import { pendingRequest } from '../../support/callers.js';

test.each(['forwarded', 'applying'] as const)(
  'a request that is %s is sent again only after it has had no effect',
  (stage) => {
    const pending = pendingRequest({ type: 'flush' });
    pending.enter(stage);
    expect(pending.mayHaveApplied).toBe(true);
    expect(() => pending.enter('forwarded')).toThrow(`${stage} does not become forwarded`);
    expect(() => pending.setQueued(true)).toThrow(`${stage} does not become queued`);
    pending.enter('accepted');
    expect(pending.mayHaveApplied).toBe(false);
    pending.enter('forwarded');
  },
);

test('a settled request stays settled, whatever its executor reports', () => {
  const pending = pendingRequest({ type: 'flush' });
  pending.done({ type: 'flush', removed: 0 });
  pending.enter('accepted');
  expect(pending.stage).toBe('settled');
});
