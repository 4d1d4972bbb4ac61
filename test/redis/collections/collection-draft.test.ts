import fc from 'fast-check';
import { expect, test } from 'vitest';
import { runs } from '../../support/effort.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const KEYS = ['a', 'b', 'c'];
/** K: a key; N: a small number; V: a value, of which a few fill a page; I: the name of an entry, mostly a higher one than before. */
const COMMANDS = [
  ['RPUSH K V V', 'LPUSH K V', 'LPOP K', 'RPOP K N', 'RPOPLPUSH K K', 'LREM K 1 V', 'LTRIM K 1 -1', 'LRANGE K 0 N'],
  ['ZADD K N V', 'ZADD K N V N V', 'ZINCRBY K N V', 'ZPOPMIN K', 'ZREM K V', 'ZRANGE K 0 N', 'ZUNIONSTORE K 2 K K'],
  ['XADD K I f V', 'XADD K MAXLEN N I f V', 'XTRIM K MAXLEN N', 'XDEL K I', 'XSETID K I', 'XRANGE K - + COUNT N'],
];
const OF_ANY = ['RENAME K K', 'DEL K', 'COPY K K REPLACE'];
const CALLS = `local told = {}
  for i, line in ipairs(ARGV) do
    local words = {}
    for word in string.gmatch(line, '%S+') do words[#words + 1] = word end
    local reply = redis.pcall(unpack(words))
    told[i] = type(reply) == 'table' and reply.err or cjson.encode(reply)
  end
  return told`;
const CONTENTS = KEYS.flatMap((key) => [`LRANGE ${key} 0 -1`, `ZRANGE ${key} 0 -1 WITHSCORES`, `XRANGE ${key} - +`]);

function filled(pattern: string, numbers: readonly number[], place: number): string {
  const words = pattern.split(' ').map((word, i) => {
    const number = numbers[i] ?? 0;
    if (word === 'K') return KEYS[number < 7 ? 0 : number % KEYS.length];
    if (word === 'I') return `${Math.max(1, place + 2 - (number >> 2))}-1`;
    return word === 'N' ? `${number}` : word === 'V' ? `${number}`.repeat(200) : word;
  });
  return words.join(' ');
}

test.each(COMMANDS)('commands like %s come to the same in one script as each in its own', (...own) => {
  const pattern = fc.constantFrom(...own, ...own, ...own, ...OF_ANY);
  const call = fc.tuple(pattern, fc.array(fc.nat(11), { minLength: 8, maxLength: 8 }));
  fc.assert(
    fc.property(fc.array(call, { minLength: 20, maxLength: 70 }), fc.nat(15), (calls, stored) => {
      const lines = calls.map(([text, numbers], place) => filled(text, numbers, place));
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
