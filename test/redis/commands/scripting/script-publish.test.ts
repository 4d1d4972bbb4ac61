import { expect, onTestFinished, test } from 'vitest';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { request } from '../../../support/redis-socket.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

const BY_ARGUMENT = "redis.call(ARGV[1], 'news', 'b')";

test.each<[string, string[][]]>([
  ['an argument', [['EVAL', BY_ARGUMENT, '1', 'key', 'PUBLISH']]],
  ['an argument, without keys', [['EVAL', BY_ARGUMENT, '0', 'PUBLISH']]],
  ['an argument, in a batch', [['EVAL', BY_ARGUMENT.padEnd(600), '1', 'key', 'PUBLISH']]],
  ['an argument, in a transaction', [['MULTI'], ['EVAL', BY_ARGUMENT, '1', 'key', 'PUBLISH'], ['EXEC']]],
  [
    'stored data',
    [['EVAL', "redis.call('SET', 'k', 'PUB') redis.call(redis.call('GET', 'k') .. 'LISH', 'news', 'b')", '0']],
  ],
])('a script publishes in order if the name of the command comes from %s', async (_, commands) => {
  const cache = new EmptyCache();
  const port = await FakeRedisPort.open((each) => Promise.resolve(cache.answer(each)));
  onTestFinished(() => port.close());
  const [listener, writer] = [await port.connect(), await port.connect()];
  await listener.ask('SUBSCRIBE', 'news');
  // The second run finds the script cached.
  for (let run = 0; run < 2; run++) {
    const pipeline = [['SET', 'other', '1'], ['PUBLISH', 'news', 'a'], ...commands, ['PUBLISH', 'news', 'c']];
    writer.send(Buffer.concat(pipeline.map((words) => request(...words))));
    for (const text of 'abc') expect((await listener.reply()).at(-3)).toBe(text);
  }
});
