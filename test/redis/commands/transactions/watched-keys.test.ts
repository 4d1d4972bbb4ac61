import { expect, onTestFinished, test } from 'vitest';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

test.each([1, 900])(
  'an LTRIM that keeps all %d elements aborts a transaction that watches the list',
  async (length) => {
    const cache = new EmptyCache();
    const port = await FakeRedisPort.open((each) => Promise.resolve(cache.answer(each)));
    onTestFinished(() => port.close());
    const client = await port.connect();
    await client.ask('RPUSH', 'list', ...Array.from({ length }, (_, i) => `element ${i}`));
    const elements = await client.ask('LRANGE', 'list', '0', '-1');
    for (const line of ['WATCH list', 'LTRIM list 0 -1', 'MULTI', 'DEL list']) await client.ask(...line.split(' '));
    expect(await client.ask('EXEC')).toBe('*-1\r\n');
    expect(await client.ask('LRANGE', 'list', '0', '-1')).toBe(elements);
  },
);
