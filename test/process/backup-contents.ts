/** Fills a server with every stored form of every type, and reads its contents independently of any dump format. */
import { createHash } from 'node:crypto';
import type { Redis } from 'ioredis';

export const FUTURE_MS = 4_102_444_800_123;
const DATABASES = [3, 12, 0];
const LIBRARY = "#!lua name=saved\nredis.register_function('answer', function() return 42 end)";

export async function fillWithAllTypes(redis: Redis): Promise<void> {
  const many = (item: (i: number) => string): string => Array.from({ length: 2_500 }, (_, i) => item(i)).join(' ');
  const large = many((i) => String(i).repeat(30)).replaceAll(' ', '-');
  const small = ['SET string v', 'HSET hash a 1 b 2', 'SADD set a b', 'ZADD zset 1.5 a -inf b', 'RPUSH list a b c'];
  const lines = [
    ...DATABASES.flatMap((db) => [`SELECT ${db}`, ...small, `SET expiring ${db} PXAT ${FUTURE_MS}`]),
    `SET large ${large}`,
    `SET patched ${large}`,
    'SETRANGE patched 5000 changed',
    'SETRANGE patched 700000 beyond',
    `HSET {h}old ${many((i) => `stale${i} ${i}`)}`,
    'DEL {h}old',
    `HSET {h}old ${many((i) => `field${i} ${i}`)} large ${large}`,
    'RENAME {h}old {h}renamed',
    `HSET ttls ${many((i) => `field${i} ${i}`)} large ${large}`,
    `HPEXPIREAT ttls ${FUTURE_MS} FIELDS 1 field1`,
    `HPEXPIREAT ttls ${2 * FUTURE_MS} FIELDS 1 large`,
    `SADD large-set ${many((i) => `member${i}`)} ${large}`,
    `ZADD large-zset ${many((i) => `${i / 4} member${i}`)} 7 ${large}`,
    `RPUSH large-list ${many((i) => `element${i}`.repeat(9))} ${large}`,
    'LPUSH large-list buffered',
    `PEXPIREAT large-list ${FUTURE_MS}`,
    ...Array.from({ length: 120 }, (_, i) => `XADD stream ${FUTURE_MS + i}-1 n ${i === 50 ? large : i}`),
    `XDEL stream ${FUTURE_MS + 9}-1`,
    'XGROUP CREATE stream g 0',
    'XREADGROUP GROUP g ann COUNT 3 STREAMS stream >',
    'XGROUP CREATECONSUMER stream g bob',
    'XGROUP CREATE empty-stream g 0 MKSTREAM',
  ];
  for (const [name = '', ...args] of lines.map((line) => line.split(' '))) await redis.call(name, args);
  await redis.call('FUNCTION', 'LOAD', LIBRARY);
}

async function valueOf(redis: Redis, key: string): Promise<unknown> {
  const type = await redis.type(key);
  if (type === 'string') return redis.get(key);
  if (type === 'hash') return Object.entries(await redis.hgetall(key)).sort();
  if (type === 'set') return (await redis.smembers(key)).sort();
  if (type === 'zset') return redis.call('ZRANGEBYSCORE', key, '-inf', '+inf', 'WITHSCORES');
  if (type === 'list') return redis.lrange(key, 0, -1);
  return [await redis.xrange(key, '-', '+'), await redis.xpending(key, 'g')];
}

export async function contentsOf(redis: Redis): Promise<Record<string, unknown>> {
  const contents: Record<string, unknown> = { function: await redis.call('FCALL', 'answer', 0) };
  for (const db of DATABASES) {
    await redis.select(db);
    for (const key of await redis.keys('*')) {
      const digest = createHash('sha1').update(JSON.stringify(await valueOf(redis, key)));
      contents[`${db} ${key}`] = [digest.digest('hex'), await redis.pexpiretime(key)];
    }
  }
  return contents;
}
