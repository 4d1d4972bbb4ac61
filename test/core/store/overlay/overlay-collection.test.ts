import fc from 'fast-check';
import { expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { finished } from '../../../../src/base/paced.js';
import { SortedSet } from '../../../../src/core/types/sorted-set.js';
import { COMMANDS as TABLE } from '../../../../src/redis/commands/command-table.js';
import { arg, CommandError } from '../../../../src/redis/definition/command.js';
import { ScriptRunner } from '../../../../src/redis/scripts/script-runner.js';
import type { Handler } from '../../../../src/redis/spec/handler.js';
import { EmptyCache } from '../../../redis/scripts/empty-cache.js';
import { runs } from '../../../support/effort.js';

const KEYS = ['a', 'b', 'c'];
/** K: a key; N: a small number; V: a value, of which a few fill a page; I: the name of an entry, mostly a higher one than before. */
const COMMANDS = [
  ['RPUSH K V V', 'LPUSH K V', 'LPOP K', 'RPOP K N', 'RPOPLPUSH K K', 'LREM K 1 V', 'LTRIM K 1 -1', 'LRANGE K 0 N'],
  ['ZADD K N V', 'ZADD K N V N V', 'ZINCRBY K N V', 'ZPOPMIN K', 'ZREM K V', 'ZRANGE K 0 N', 'ZUNIONSTORE K 2 K K'],
  ['XADD K I f V', 'XADD K MAXLEN N I f V', 'XTRIM K MAXLEN N', 'XDEL K I', 'XSETID K I', 'XRANGE K - + COUNT N'],
];
const GENERIC_COMMANDS = ['RENAME K K', 'DEL K', 'COPY K K REPLACE'];
const CALLS = `local told = {}
  for i, line in ipairs(ARGV) do
    local words = {}
    for word in string.gmatch(line, '%S+') do words[#words + 1] = word end
    local reply = redis.pcall(unpack(words))
    told[i] = type(reply) == 'table' and reply.err or cjson.encode(reply)
  end
  return told`;
const CONTENTS = KEYS.flatMap((key) => [`LRANGE ${key} 0 -1`, `ZRANGE ${key} 0 -1 WITHSCORES`, `XRANGE ${key} - +`]);

function filled(pattern: string, numbers: readonly number[], index: number): string {
  const words = pattern.split(' ').map((word, i) => {
    const number = numbers[i] ?? 0;
    if (word === 'K') return KEYS[number < 7 ? 0 : number % KEYS.length];
    if (word === 'I') return `${Math.max(1, index + 2 - (number >> 2))}-1`;
    return word === 'N' ? `${number}` : word === 'V' ? `${number}`.repeat(200) : word;
  });
  return words.join(' ');
}

test.each(COMMANDS)('commands like %s have the same result in one script as in separate ones', (...own) => {
  const pattern = fc.constantFrom(...own, ...own, ...own, ...GENERIC_COMMANDS);
  const call = fc.tuple(pattern, fc.array(fc.nat(11), { minLength: 8, maxLength: 8 }));
  fc.assert(
    fc.property(fc.array(call, { minLength: 20, maxLength: 70 }), fc.nat(15), (calls, stored) => {
      const lines = calls.map(([text, numbers], index) => filled(text, numbers, index));
      const encodedReply = (scripts: readonly (readonly string[])[]): string => {
        const cache = new EmptyCache();
        const run = (args: readonly string[]): string =>
          cache.run(CALLS, { keys: KEYS, args }).replace(/^\*\d+\r\n/, '');
        return [...scripts, CONTENTS].map(run).join('');
      };
      expect(encodedReply([lines.slice(0, stored), lines.slice(stored)])).toBe(
        encodedReply(lines.map((line) => [line])),
      );
    }),
    { numRuns: runs(60) },
  );
});

/** Writes many pages and fields, and fails before it saves them. */
const failsHalfway: Handler = ({ keyspace }, args) => {
  const set = SortedSet.open(keyspace, arg(args, 0));
  const first = set.at(0);
  if (first !== undefined) finished(set.removeAll([first.member]));
  for (let score = 0; score < 500; score++) set.put({ member: Buffer.from(`unsaved ${score}`), score }, undefined);
  throw new CommandError('ERR halfway');
};

test.each([
  ['is missing', [], []],
  ['is stored', ['ZADD a 1 x 2 y'], []],
  ['was created by the same script', [], ['ZADD a 1 x 2 y']],
  ['was changed by the same script', ['ZADD a 1 x 2 y'], ['ZADD a 0 w', 'ZREM a y']],
])('a failed command leaves no unsaved changes in a collection that %s', (_, stored, before) => {
  const after = ['EXISTS a', 'ZCARD a', 'ZSCORE a x', 'ZADD a 3 z', 'ZRANGE a 0 -1 WITHSCORES'];
  const outcome = (handler: Handler): unknown => {
    const table = new Map([...TABLE].map(([name, each]) => [name, name === 'zincrby' ? { ...each, handler } : each]));
    const cache = Object.assign(new EmptyCache(), {
      engine: new ScriptRunner(table, NULL_LOGGER),
    });
    cache.run(CALLS, { keys: KEYS, args: stored });
    const replies = cache.run(CALLS, { keys: KEYS, args: [...before, 'ZINCRBY a 1 x', ...after] });
    expect(replies).toContain('ERR halfway');
    return [replies, cache.answer({ type: 'get', key: Buffer.from('a'), hash: { type: 'all', of: 'zset' } })];
  };
  expect(outcome(failsHalfway)).toEqual(
    outcome(() => {
      throw new CommandError('ERR halfway');
    }),
  );
});
