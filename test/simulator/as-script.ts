/**
 * Expresses an operation as a Lua script that reads and then writes. Any interleaving between the two would show in the
 * history.
 */
import { assert } from '../../src/base/assert.js';
import { DcacheError } from '../../src/base/errors.js';
import type { KvReply } from '../../src/protocol/replies.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { encodeProgram } from '../../src/redis/program/program.js';
import { withoutReports } from '../../src/redis/requests/program-request.js';
import type { RequestVariant } from './rephrase.js';

/** Stands for an unobserved version, since scripts report none. */
const UNSEEN = undefined as unknown as number;

/** Returns the previous value after `=`, or `-` for a missing key. */
const OLD = "local old = redis.call('GET', KEYS[1]) local was = old and '=' .. old or '-'\n";
const SET = `${OLD}
if ARGV[2] == 'absent' and old or ARGV[2] == 'present' and not old then return '0' .. was end
if ARGV[3] then redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[3]) else redis.call('SET', KEYS[1], ARGV[1]) end
return '1' .. was`;
const APPEND = `${OLD}
redis.call('SET', KEYS[1], (old or '') .. ARGV[1], 'KEEPTTL')
return '' .. #(old or '') + #ARGV[1]`;

interface Script {
  readonly text: string;
  readonly args?: readonly (string | Uint8Array)[];
  /** @param encodedReply The script's reply. */
  readonly reply: (encodedReply: string) => KvReply;
}

/** Derives the key from the declared one, which is in the same partition. */
const BUILDS = 'local KEYS = {KEYS[1]:sub(2, -2)}\n';
const SCOPE = { database: 0, isCluster: false, declared: 1, prefixes: [] };

/**
 * Returns undefined for requests that scripts cannot express.
 * @param builds Whether the script builds its key instead of declaring it.
 * @param mayWrite Whether even a read is sent as a script that is allowed to write (I39).
 */
export function asScript(request: KvRequest, builds: boolean, mayWrite = false): RequestVariant | undefined {
  const script = scriptOf(request);
  if (script === undefined || !('key' in request)) return undefined;
  const { key } = request;
  const args = (script.args ?? []).map((arg) => Buffer.from(arg));
  const text = Buffer.from(builds ? BUILDS + script.text : script.text);
  const program = encodeProgram({ text, args, protocol: 2, ...(builds && { scope: SCOPE }) });
  const declared = builds ? Buffer.concat([Buffer.from('{'), key, Buffer.from('}')]) : key;
  return {
    request: {
      type: 'transaction',
      key: declared,
      unchanged: [],
      requests: [{ type: 'get', key: declared }],
      script: {
        program,
        readsOnly: request.type === 'get' && !mayWrite,
      },
    },
    meaning: (reply) => {
      assert(reply.type === 'transaction' && reply.encodedReply !== undefined, "a script's reply is what it returns");
      const encodedReply = Buffer.from(withoutReports(reply.encodedReply)).toString('latin1');
      if (
        encodedReply.startsWith('-ERR value is not an integer') ||
        encodedReply.startsWith('-ERR increment or decrement would')
      ) {
        return new DcacheError('INVALID_ARGUMENT', encodedReply);
      }
      assert(!encodedReply.startsWith('-'), encodedReply);
      return script.reply(encodedReply.replace(/^[:+]|^\$\d+\r\n/, '').replace(/\r\n$/, ''));
    },
  };
}

function scriptOf(request: KvRequest): Script | undefined {
  switch (request.type) {
    case 'get':
      if (request.notesMiss === true) return undefined;
      return { text: `${OLD} return was`, reply: (was) => ({ type: 'get', value: valueIn(was), version: UNSEEN }) };
    case 'set': {
      const { value, condition, lifetime } = request;
      if (condition.type === 'absent' && condition.miss !== undefined) return undefined;
      if (condition.type === 'version' || lifetime.type === 'keep' || lifetime.type === 'until') return undefined;
      const times = lifetime.type === 'ttl' ? [String(lifetime.ttlMs)] : [];
      const reply = (encodedReply: string): KvReply => {
        return {
          type: 'set',
          applied: encodedReply.startsWith('1'),
          version: UNSEEN,
          old: valueIn(encodedReply.slice(1)),
        };
      };
      return { text: SET, args: [value, condition.type, ...times], reply };
    }
    case 'delete':
      if (request.condition.type !== 'always') return undefined;
      return {
        text: "return redis.call('DEL', KEYS[1])",
        reply: (encodedReply) => ({ type: 'delete', deleted: encodedReply === '1' }),
      };
    case 'increment': {
      const text = "return redis.call('INCRBY', KEYS[1], ARGV[1]) and redis.call('GET', KEYS[1])";
      const reply = (encodedReply: string): KvReply => ({
        type: 'increment',
        value: BigInt(encodedReply),
        version: UNSEEN,
      });
      return { text, args: [String(request.delta)], reply };
    }
    case 'append':
      return {
        text: APPEND,
        args: [request.value],
        reply: (encodedReply) => ({ type: 'append', valueBytes: Number(encodedReply), version: UNSEEN }),
      };
    default:
      return undefined;
  }
}

function valueIn(was: string): Uint8Array | null {
  return was === '-' ? null : Buffer.from(was.slice(1), 'latin1');
}
