/** Tests that the commands on the whole keyspace are single steps on real nodes (I190, I191). */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { decodeReply, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let writer: RedisSocket;
  let reader: RedisSocket;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    writer = await RedisSocket.open(cluster.planOf('n1').redis);
    reader = await RedisSocket.open(cluster.planOf('n2').redis);
  });
  afterAll(async () => {
    writer.close();
    reader.close();
    await cluster.stop();
  });
  beforeEach(() => writer.ask('FLUSHALL'));

  /** Returns the reply of EXEC. */
  async function exec(...commands: readonly (readonly string[])[]): Promise<string> {
    const all = [['MULTI'], ...commands, ['EXEC']];
    writer.send(Buffer.concat(all.map((words) => request(...words))));
    let reply = '';
    for (let left = all.length; left > 0; left--) reply = await writer.reply();
    return reply;
  }

  /** Returns the distinct results of the reads that run beside the writes. */
  async function race<Result>(
    rounds: number,
    write: (round: number) => Promise<unknown>,
    read: () => Promise<Result>,
  ): Promise<readonly Result[]> {
    const found = new Set<Result>();
    const state = { isWriting: true };
    const reading = (async (): Promise<void> => {
      while (state.isWriting) found.add(await read());
    })();
    for (let round = 1; round <= rounds; round++) await write(round);
    state.isWriting = false;
    await reading;
    return [...found];
  }

  const pairs = (count: number, value: string): readonly string[] =>
    Array.from({ length: count }, (_key, i) => [`k${i}`, value]).flat();

  test.each(['FLUSHDB', 'FLUSHALL'])('no read falls between a %s and the writes of its transaction', async (flush) => {
    // Another database makes FLUSHDB delete key by key.
    await exec(['MSET', ...pairs(20, '0')], ['COPY', 'k0', 'other', 'DB', '3']);
    const replace = (round: number): Promise<string> => exec([flush], ['MSET', ...pairs(20, `${round}`)]);
    const read = async (): Promise<string> => `${await reader.ask('EXISTS', 'k7')}${await reader.ask('DBSIZE')}`;
    expect(await race(15, replace, read)).toEqual([':1\r\n:20\r\n']);
  });

  test('KEYS, DBSIZE and RANDOMKEY find a key that is being renamed exactly once', async () => {
    await writer.ask('SET', 'job:0', 'x');
    const rename = (round: number): Promise<string> => writer.ask('RENAME', `job:${round - 1}`, `job:${round}`);
    const read = async (): Promise<string> => {
      const names = scalarsOf(decodeReply(await reader.ask('KEYS', 'job:*')));
      return `${names.length} ${await reader.ask('DBSIZE')} ${(await reader.ask('RANDOMKEY')).includes('job:')}`;
    };
    expect(await race(100, rename, read)).toEqual(['1 :1\r\n true']);
  });

  test.each(['1', '9'])('a read sees one database during a swap of 2,500 names with database %s', async (other) => {
    await exec(['SELECT', other], ['MSET', ...pairs(2_500, 'new')], ['SELECT', '0'], ['MSET', ...pairs(2_500, 'old')]);
    const keys = Array.from({ length: 50 }, (_key, i) => `k${50 * i}`);
    const read = async (): Promise<number> => new Set(scalarsOf(decodeReply(await reader.ask('MGET', ...keys)))).size;
    expect(await race(1, () => writer.ask('SWAPDB', '0', other), read)).toEqual([1]);
    expect(await reader.ask('GET', 'k2499')).toBe('$3\r\nnew\r\n');
  });

  test('a script deletes by pattern with SCAN, also where it cannot pause', async () => {
    await writer.ask('MSET', ...pairs(3_000, 'v'), 'kept', 'v');
    const script = `local cursor, deleted = '0', 0
      repeat
        local page = redis.call('SCAN', cursor, 'MATCH', 'k[0-9]*', 'COUNT', 100)
        cursor = page[1]
        for _, key in ipairs(page[2]) do deleted = deleted + redis.call('DEL', key) end
      until cursor == '0'
      return { deleted, (string.gsub('x', 'x', function() return redis.call('KEYS', '*')[1] end)) }`;
    expect(await writer.ask('EVAL', script, '0')).toBe('*2\r\n:3000\r\n$4\r\nkept\r\n');
  });

  test('a script finds every key that it has listed, although keys expire', async () => {
    const script = "for _, key in ipairs(redis.call('KEYS', '*')) do assert(redis.call('GET', key)) end return 1";
    const write = (round: number): Promise<string> =>
      exec(...Array.from({ length: 20 }, (_key, i) => ['SET', `${round}:${i}`, 'v', 'PX', `${1 + i}`]));
    expect(await race(40, write, () => reader.ask('EVAL_RO', script, '0'))).toEqual([':1\r\n']);
  });
});
