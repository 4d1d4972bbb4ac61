/**
 * Fuzz targets for the input of Redis clients: requests split at arbitrary offsets, quoted words, patterns and numbers.
 */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { MalformedBytes } from '../../../src/base/byte-reader.js';
import { concatBytes } from '../../../src/base/bytes.js';
import { literalPrefix, matchesGlob } from '../../../src/base/glob.js';
import { encodeFields, fieldsIn } from '../../../src/protocol/fields.js';
import { formatDecimal, parseDecimal } from '../../../src/protocol/number-values.js';
import { HyperLogLog, isHyperLogLog } from '../../../src/core/types/hyperloglog.js';
import {
  type CommandList,
  decodeProgram,
  encodeCommands,
  encodeProgram,
  type Program,
} from '../../../src/redis/program/program.js';
import { readExpiringHash } from '../../../src/redis/rdb/dump-expiring-hashes.js';
import { encodeCollectionDump } from '../../../src/redis/rdb/dump-format.js';
import { DumpError, DumpReader } from '../../../src/redis/rdb/dump-strings.js';
import type { Protocol } from '../../../src/redis/resp/replies.js';
import { ProtocolError, RequestParser, splitInlineArgs } from '../../../src/redis/resp/request-parser.js';
import { EmptyCache } from '../../redis/scripts/empty-cache.js';
import { SOME_SCRIPTS } from '../../redis/scripts/some-scripts.js';
import { request } from '../../support/redis-socket.js';
import type { Target } from '../target.js';
import { formatTarget, textTarget } from './formats.js';

/** Quotes a word in double quotes, with every byte escaped. */
function quoted(words: readonly Uint8Array[]): Buffer {
  const texts = words.map(
    (word) => `"${Array.from(word, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('')}"`,
  );
  return Buffer.from(texts.join(' '));
}

const someWords = fc.array(
  fc.uint8Array({ maxLength: 12 }).map((word) => Buffer.from(word)),
  { maxLength: 5 },
);
const someRequest = fc.oneof(
  { weight: 3, arbitrary: someWords.filter((words) => words.length > 0).map((words) => request(...words)) },
  { weight: 1, arbitrary: someWords.map((words) => Buffer.concat([quoted(words), Buffer.from('\r\n')])) },
);

interface Outcome {
  readonly requests: readonly (readonly string[])[];
  readonly error: string | undefined;
}

function parse(input: Uint8Array, pieceBytes: number): Outcome {
  const parser = new RequestParser();
  const requests: string[][] = [];
  try {
    for (let at = 0; at < input.length; at += pieceBytes) {
      parser.push(Buffer.from(input.subarray(at, at + pieceBytes)));
      for (let found = parser.next(); found !== undefined; found = parser.next()) {
        assert(found.args.length > 0, 'a request has a name');
        requests.push(found.args.map((arg) => arg.toString('latin1')));
      }
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { requests, error: error.message };
  }
  return { requests, error: undefined };
}

/**
 * Parses the input both whole and in chunks whose length derives from the input. The results and errors must be equal.
 */
function readRequests(input: Uint8Array): void {
  const unchunked = parse(input, Math.max(1, input.length));
  assert.deepEqual(parse(input, 1 + ((input[5] ?? 0) % 64)), unchunked);
  if (unchunked.error !== undefined) throw new ProtocolError(unchunked.error);
}

const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');
class NoScript extends Error {}
/** Stops a mutated script that would never finish. */
const SCRIPT_LIMITS = { steps: 100_000, bytes: 4 * 1024 * 1024 };

const someBytes = fc.uint8Array({ maxLength: 12 });
const someProtocol = fc.constantFrom<Protocol>(2, 3);
const globLetters = fc.constantFrom(...'aab*?[]^-\\');

export const REDIS_TARGETS: readonly Target[] = [
  {
    name: 'redis requests',
    group: 'redis',
    corpus: fc.array(someRequest, { minLength: 1, maxLength: 4 }).map((requests) => concatBytes(requests)),
    words: ['*', '$', '\r\n', '*1\r\n', '$0\r\n\r\n', '"', '-1', '99999999'],
    read: readRequests,
    isRefusal: (error) => error instanceof ProtocolError,
  },
  {
    name: 'redis dumps of expiring hashes',
    group: 'redis',
    corpus: fc
      .array(fc.record({ name: someBytes, value: someBytes, expiresAtMs: fc.integer({ min: 1 }) }), { minLength: 1 })
      .map((fields) => Uint8Array.from(encodeCollectionDump('hash', encodeFields(fields)).subarray(0, -10))),
    read(input) {
      const body = new DumpReader(Buffer.from(input.subarray(1)), 1 << 20);
      const fields = [...readExpiringHash(body, input[0] ?? 0)];
      assert.equal(fieldsIn(encodeFields(fields)).length, fields.length);
    },
    isRefusal: (error) => error instanceof DumpError,
  },
  {
    name: 'redis hyperloglogs',
    group: 'redis',
    corpus: fc.tuple(fc.array(someBytes), fc.boolean()).map(([elements, isDense]) => {
      const sketch = new HyperLogLog();
      for (const element of elements) sketch.add(element);
      if (isDense) sketch.makeDense();
      return sketch.bytes.slice();
    }),
    read(input) {
      if (!isHyperLogLog(input)) throw new MalformedBytes('the header is invalid');
      const [sketch, dense] = [new HyperLogLog(input), new HyperLogLog(input)];
      const hasChanged = sketch.add(input);
      dense.makeDense();
      assert.equal(dense.add(input), hasChanged);
      assert.deepEqual(new HyperLogLog(sketch.bytes).mergeInto(), dense.mergeInto());
      assert(sketch.count() >= 0n, 'a count is not negative');
    },
    isRefusal: (error) => error instanceof MalformedBytes,
  },
  formatTarget({
    name: 'redis words',
    group: 'redis',
    some: someWords,
    encode: quoted,
    decode: (bytes) => splitInlineArgs(Buffer.from(bytes)),
  }),
  formatTarget({
    name: 'redis programs',
    group: 'redis',
    some: fc.oneof(
      fc.record({ text: someBytes, args: fc.array(someBytes, { maxLength: 3 }), protocol: someProtocol }),
      fc.record({
        watched: fc.array(
          fc.record({ key: someBytes, version: fc.nat(), expiresAtMs: fc.option(fc.nat(), { nil: null }) }),
          { maxLength: 2 },
        ),
        commands: fc.array(fc.array(someBytes, { maxLength: 3 }), { maxLength: 3 }),
        protocol: someProtocol,
      }),
    ),
    encode: (program: Program | CommandList) =>
      'commands' in program ? encodeCommands(program) : encodeProgram(program),
    decode: decodeProgram,
  }),
  {
    name: 'redis scripts',
    group: 'redis',
    corpus: fc.constantFrom(...SOME_SCRIPTS).map(latin1),
    words: [
      '(',
      ')',
      '{',
      '}',
      'end',
      'function',
      '...',
      '[[',
      '--[[',
      '\\',
      '%',
      '"',
      "redis.call('SET',KEYS[1],",
      ' .. ',
      '0x',
    ],
    // Every request gets exactly one reply.
    read: (input) => {
      const reported = new EmptyCache(SCRIPT_LIMITS).run(Buffer.from(input).toString('latin1'), { keys: ['a', 'b'] });
      assert.match(reported, /^[-+:$*,_#%~(=][^]*\r\n$/);
      if (reported.startsWith('-')) assert.equal(reported.indexOf('\r\n'), reported.length - 2);
      assert(!reported.includes('ERR internal error'), reported);
      if (reported.startsWith('-ERR Error compiling')) throw new NoScript(reported);
    },
    isRefusal: (error) => error instanceof NoScript,
  },
  textTarget({
    name: 'redis patterns',
    group: 'redis',
    corpus: fc
      .tuple(fc.string({ unit: globLetters }), fc.string({ unit: fc.constantFrom('a', 'b') }))
      .map((pair) => pair.join('\n')),
    words: ['\n', '*a', '[a-', '\\'],
    parse: (text) => {
      const [pattern = '', name = ''] = text.split('\n');
      return matchesGlob(Buffer.from(pattern), Buffer.from(name)) ? { pattern, name } : undefined;
    },
    check: ({ pattern, name }) => {
      const prefix = literalPrefix(Buffer.from(pattern));
      assert(Buffer.from(name).subarray(0, prefix.length).equals(prefix), 'what matches begins as the pattern does');
    },
  }),
  textTarget({
    name: 'redis decimals',
    group: 'redis',
    corpus: fc.oneof(fc.double({ noNaN: true, noDefaultInfinity: true }), fc.integer()).map(String),
    words: ['.', 'e', 'E-', '-', '+', '0'],
    parse: parseDecimal,
    check: (units) => assert.equal(parseDecimal(formatDecimal(units)), units),
  }),
];
