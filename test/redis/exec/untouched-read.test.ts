import { expect, onTestFinished, test } from 'vitest';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { lastReply } from '../../support/redis-replies.js';
import { EmptyCache } from '../scripts/empty-cache.js';

test.each(['GET a', 'HGETALL h', 'LRANGE l 0 -1', 'MGET a b', 'SUNION s none', 'MULTI; GET a; HGET h f; EXEC'])(
  'with NO-TOUCH, %s has its usual reply, and does not count as an access',
  async (commands) => {
    const cache = new EmptyCache();
    const { store } = cache;
    store.setMemoryRules({ ...store.memoryRules, maxBytes: 2 ** 26, policy: 'lru' });
    const port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
    onTestFinished(() => port.close());
    const client = await port.connect();
    await lastReply(client, 'SET a 1', 'SET b 2', 'HSET h f v', 'RPUSH l e', 'SADD s m');
    store.takeReadMarks();
    const reply = await lastReply(client, 'CLIENT NO-TOUCH ON', ...commands.split('; '));
    expect(store.takeReadMarks()).toEqual([]);
    expect(await lastReply(client, 'CLIENT NO-TOUCH OFF', ...commands.split('; '))).toEqual(reply);
    expect(store.takeReadMarks()).not.toEqual([]);
  },
);
