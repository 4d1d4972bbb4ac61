/** Tests which keys of a request count towards the hot keys. */
import { expect, onTestFinished, test } from 'vitest';
import { toLatin1 } from '../../../src/base/bytes.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const ROUNDS = 200;

test.each([
  ['later in MGET', ['MGET cold hot']],
  ['later in a transaction', ['MULTI', 'GET cold', 'GET hot', 'EXEC']],
  ['behind a write in a pipeline', ['RPUSH {hot}list a', 'LPOP {hot}list', 'RPUSH hot a', 'LPOP hot']],
  ['by a script that does not declare it', ["EVAL return(redis.call('GET',ARGV[1])) 1 cold hot"]],
])('a key that is used %s becomes hot', async (_, lines) => {
  const cache = new EmptyCache();
  const port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
  onTestFinished(() => port.close());
  const socket = await port.connect();
  const bulk = (word: string): string => `$${word.length}\r\n${word}\r\n`;
  const pipeline = lines
    .map((line) => line.split(' '))
    .map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`);
  // Rounds that overlapped would share a request, which counts once for each of its keys.
  for (let round = 0; round < ROUNDS; round++) {
    socket.send(pipeline.join(''));
    for (let left = lines.length; left > 0; left--) await socket.reply();
  }
  const { busyKeys } = port.node.service.activity;
  busyKeys.rotate(10);
  expect(busyKeys.busiest.find(({ key }) => toLatin1(key) === 'hot')?.requests).toBeGreaterThanOrEqual(ROUNDS);
});
