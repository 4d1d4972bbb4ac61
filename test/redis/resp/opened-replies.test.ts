import { expect, onTestFinished, test } from 'vitest';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { type Opening, openingOf, writeOpenedReply } from '../../../src/redis/resp/opened-replies.js';
import { errorReply, type Reply } from '../../../src/redis/resp/replies.js';
import { ReplyBuffer } from '../../../src/redis/resp/reply-buffer.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { pipeline } from '../../support/redis-replies.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const encoded = (text: string): Reply => ({ type: 'encoded', bytes: Buffer.from(text) });

test.each<[Opening, Reply, string]>([
  ['*', ['a', null], '*2\r\n$1\r\na\r\n_\r\n'],
  ['*', encoded('*0\r\n'), '*0\r\n'],
  ['*', { type: 'parts', parts: [Buffer.alloc(0), Buffer.from('*0\r\n')] }, '*0\r\n'],
  ['%', { type: 'map', entries: [[1, 2]] }, '%1\r\n:1\r\n:2\r\n'],
  ['*', errorReply('ERR no'), '*1\r\n-ERR no\r\n'],
  ['~', encoded('-ERR no\r\n'), '~1\r\n-ERR no\r\n'],
  ['%', errorReply('ERR no'), '%1\r\n+error\r\n-ERR no\r\n'],
  ['*', Buffer.from('a'), '*1\r\n$1\r\na\r\n'],
])('after %s, the rest of %j completes one reply', (opening, reply, expected) => {
  const output = new ReplyBuffer();
  writeOpenedReply(output, reply, 3, opening);
  const parts = output.take().filter((part) => part instanceof Uint8Array);
  expect(opening + Buffer.concat(parts).toString()).toBe(expected);
});

const READS = `KEYS *; SORT_RO l; MGET k k; JSON.MGET k $; HMGET h f; HKEYS h; HVALS h; HGETALL h; LRANGE l 0 -1
  SMISMEMBER s m; SMEMBERS s; SUNION s; SINTER s; SDIFF s; XRANGE x - +; XREVRANGE x + -; ZMSCORE z m
  ZRANGE z 0 -1 WITHSCORES; ZREVRANGE z 0 -1; ZRANGEBYSCORE z 0 inf; ZREVRANGEBYSCORE z inf 0; ZRANGEBYLEX z - +
  ZREVRANGEBYLEX z + -; ZUNION 1 z; ZINTER 1 z WITHSCORES; ZDIFF 1 z; GEOPOS z m; GEOHASH z m
  GEOSEARCH z FROMLONLAT 1 1 BYRADIUS 1 km; GEORADIUS_RO z 1 1 1 km; GEORADIUSBYMEMBER_RO z m 1 km; EXEC`
  .split(/; |\n +/)
  .map((line) => line.split(' '));

test.each([2, 3] as const)('in RESP%d, each reply begins with the opening of its command', async (protocol) => {
  const cache = new EmptyCache();
  const port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
  onTestFinished(() => port.close());
  const client = await port.connect();
  await client.ask('HELLO', `${protocol}`);
  const untested = new Set([...COMMANDS.keys()].filter((name) => openingOf(name, protocol) !== undefined));
  for (const writes of ['PING', 'SET k v; RPUSH l 1; HSET h f v; SADD s m; XADD x * f v; GEOADD z 1 1 m']) {
    await pipeline(client, writes.split('; '));
    for (const [name = '', ...args] of READS) {
      if (name === 'EXEC') await client.ask('MULTI');
      expect((await client.ask(name, ...args))[0], name).toBe(openingOf(name.toLowerCase(), protocol));
      untested.delete(name.toLowerCase());
    }
  }
  expect([...untested]).toEqual([]);
});
