/**
 * Checks sorted sets of many buckets, which scripts grow, shrink, rename and remove in every possible way. Each set
 * stores its members twice, in pages and as fields, across all its buckets. A reader finds both copies equal unless a
 * part is missing or a part of an earlier set has reappeared (I26).
 */
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { encodeProgram } from '../../src/redis/program/program.js';
import { encodedReplyOf } from '../../src/redis/requests/program-request.js';
import type { Coverage } from './coverage.js';
import type { HashWork } from './hashes.js';

const LARGE_KEYS = ['{large}a', '{large}other'];
const INVARIANT = 'I26: a collection is whole, and has nothing of one that has ended';

const GROW = `
for i = 1, 30 do redis.call('ZADD', KEYS[1], i, ARGV[1] .. ':' .. i .. string.rep('.', 150)) end
redis.call('ZREMRANGEBYRANK', KEYS[1], 90, -1)`;
const READ = `
local ordered, cursor, fields = redis.call('ZRANGE', KEYS[1], 0, -1), '0', 0
for _, member in ipairs(ordered) do assert(redis.call('ZSCORE', KEYS[1], member), 'a member has no score') end
repeat
  local page = redis.call('ZSCAN', KEYS[1], cursor, 'COUNT', 1000)
  cursor, fields = page[1], fields + #page[2] / 2
until cursor == '0'
assert(fields == #ordered, 'a score has no member')`;
const STEPS: Readonly<Record<string, string>> = {
  grown: GROW,
  'grown twice': `${GROW} ARGV[1] = ARGV[1] .. '+' ${GROW}`,
  read: READ,
  thinned: `redis.call('ZPOPMIN', KEYS[1], 25) ${READ}`,
  renamed: `${GROW} redis.call('RENAME', KEYS[1], KEYS[2]) redis.call('ZPOPMAX', KEYS[2])`,
  'begun anew': `redis.call('DEL', KEYS[1]) ${GROW}`,
  'left to expire': "redis.call('PEXPIRE', KEYS[1], 20)",
  'written over': "redis.call('SET', KEYS[1], 'string')",
};

export class LargeCollections {
  private readonly reach: Coverage;
  private readonly fail: (invariant: string, details: string) => void;
  private count = 0;

  constructor(reach: Coverage, fail: (invariant: string, details: string) => void) {
    this.reach = reach;
    this.fail = fail;
  }

  next(prng: Prng): HashWork {
    const [name, step] = prng.pick(Object.entries(STEPS));
    const text = `if redis.call('TYPE', KEYS[1]).ok == 'string' then redis.call('DEL', KEYS[1]) end
      local before = redis.call('ZCARD', KEYS[1]) ${step} return before`;
    const program = encodeProgram({ text: Buffer.from(text), args: [Buffer.from(`${this.count++}`)], protocol: 2 });
    const requests = (prng.chance(1, 2) ? LARGE_KEYS : LARGE_KEYS.toReversed()).map(
      (key) => ({ type: 'get', key: Buffer.from(key) }) as const,
    );
    const onReply = (reply: KvReply | DcacheError): void => {
      if (reply instanceof DcacheError || reply.type !== 'transaction') return;
      const encodedReply = Buffer.from(encodedReplyOf(reply)).toString();
      if (!encodedReply.startsWith(':')) this.fail(INVARIANT, `${name}: ${encodedReply}`);
      else if (Number(encodedReply.slice(1)) >= 55) this.reach.count('large collections changed or ended');
    };
    const key = Buffer.from('{large}');
    return {
      request: { type: 'transaction', key, unchanged: [], requests, script: { program, readsOnly: false } },
      calls: [],
      onReply,
    };
  }
}
