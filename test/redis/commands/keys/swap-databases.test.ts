import { expect, onTestFinished, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';

test('a swap that times out while it lists the keys may be retried', async () => {
  const port = await FakeRedisPort.open(() => Promise.reject(new DcacheError('DEADLINE_EXCEEDED', 'no reply')));
  onTestFinished(() => port.close());
  const client = await port.connect();
  expect(await client.ask('SWAPDB', '0', '1')).toBe('-LOADING TRYAGAIN no reply\r\n');
});
