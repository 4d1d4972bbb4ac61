import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ProtocolError, RequestParser } from '../../../src/redis/resp/request-parser.js';
import { LIMITS } from '../../../src/base/limits.js';
import { POISON, PoisoningBufferPool } from '../../support/poisoning-buffer-pool.js';
import { request } from '../../support/redis-socket.js';

const KIB = 1024;
const MIB = 1024 * KIB;

interface Read {
  readonly requests: string[][];
  readonly error: string | undefined;
}

/** Returns all requests in the chunks, and the error that ended them. */
function read(...pieces: readonly (string | Uint8Array)[]): Read {
  const parser = new RequestParser();
  const requests: string[][] = [];
  try {
    for (const piece of pieces) {
      parser.push(Buffer.from(piece));
      for (let found = parser.next(); found !== undefined; found = parser.next()) {
        requests.push(found.args.map((arg) => arg.toString('latin1')));
      }
    }
    return { requests, error: undefined };
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { requests, error: error.message };
  }
}

const requestsIn = (...pieces: readonly (string | Uint8Array)[]): string[][] => {
  const { requests, error } = read(...pieces);
  expect(error).toBeUndefined();
  return requests;
};

describe('requests are parsed identically wherever the stream is split', () => {
  const stream = Buffer.concat([
    request('SET', 'key', '\r\n$3\r\n\0'),
    Buffer.from('PING "a b"\r\n\r\n*0\r\n*-1\r\n'),
    request('GET', ''),
    Buffer.from('QUIT\n'),
  ]);
  const expected = [['SET', 'key', '\r\n$3\r\n\0'], ['PING', 'a b'], ['GET', ''], ['QUIT']];

  test('in one piece', () => {
    expect(requestsIn(stream)).toEqual(expected);
  });

  test('in two, at every byte', () => {
    for (let at = 0; at <= stream.length; at++) {
      expect(requestsIn(stream.subarray(0, at), stream.subarray(at))).toEqual(expected);
    }
  });

  test('byte by byte', () => {
    expect(requestsIn(...Array.from(stream, (byte) => Uint8Array.of(byte)))).toEqual(expected);
  });

  test('for a large argument too', () => {
    const value = Buffer.from(Array.from({ length: 5_000_000 }, (_, i) => i % 251));
    const bytes = Buffer.concat([request('SET', 'a', value), request('GET', 'a')]);
    const pieces = Array.from({ length: Math.ceil(bytes.length / 65_536) }, (_, i) =>
      bytes.subarray(i * 65_536, (i + 1) * 65_536),
    );
    const [[, , read] = [], next] = requestsIn(...pieces);
    expect(read === value.toString('latin1')).toBe(true);
    expect(next).toEqual(['GET', 'a']);
  });

  test('for random arguments', () => {
    const someRequests = fc.array(fc.array(fc.uint8Array({ maxLength: 40 }), { minLength: 1, maxLength: 5 }));
    fc.assert(
      fc.property(someRequests, fc.array(fc.nat()), (requests, cuts) => {
        const bytes = Buffer.concat(requests.map((args) => request(...args)));
        const offsets = [0, ...cuts.map((cut) => cut % (bytes.length + 1)).sort((a, b) => a - b), bytes.length];
        const pieces = offsets.slice(1).map((end, i) => bytes.subarray(offsets[i], end));
        expect(requestsIn(...pieces)).toEqual(
          requests.map((args) => args.map((arg) => Buffer.from(arg).toString('latin1'))),
        );
      }),
    );
  });
});

describe('an unrecoverable protocol error is refused', () => {
  test.each([
    ['*x\r\n', 'invalid multibulk length'],
    ['*\r\n', 'invalid multibulk length'],
    ['*1\rx', 'invalid multibulk length'],
    [`*${LIMITS.maxRedisArguments + 1}\r\n`, 'invalid multibulk length'],
    [`*${'9'.repeat(40)}`, 'invalid multibulk length'],
    ['*1\r\n+OK\r\n', "expected '$', got '+'"],
    ['*1\r\n$-1\r\n', 'invalid bulk length'],
    ['*1\r\n$1x\r\n', 'invalid bulk length'],
    ['*1\r\n$536870913\r\n', 'invalid bulk length'],
    ['*1\r\n$2\r\nPING\r\n', 'a bulk string is not ended by CRLF'],
    ['*1\r\n$5\r\nPING\r\n*1\r\n', 'a bulk string is not ended by CRLF'],
    ['SET "a', undefined],
    ['SET "a\r\n', 'unbalanced quotes in request'],
    ['SET "a"b\r\n', 'unbalanced quotes in request'],
  ])('%j', (bytes, error) => {
    expect(read(bytes)).toEqual({ requests: [], error });
    expect(read(...bytes)).toEqual({ requests: [], error });
  });

  test('an unterminated line', () => {
    expect(read('x'.repeat(64 * KIB + 1))).toEqual({ requests: [], error: 'too big inline request' });
  });

  test('after the requests before it', () => {
    expect(read('PING\r\n*1\r\nECHO\r\n')).toEqual({ requests: [['PING']], error: "expected '$', got 'E'" });
  });

  test.each(['POST / HTTP/1.1\r\nHost: a\r\n\r\nFLUSHALL\r\n', 'GET / HTTP/1.1\r\nhost: a\r\n\r\nFLUSHALL\r\n'])(
    'such as an HTTP request from a browser: %j',
    (bytes) => {
      const { requests, error } = read(bytes);
      expect(requests.flat()).not.toContain('FLUSHALL');
      expect(error).toBe('this is HTTP, not the Redis protocol');
    },
  );
});

describe('inline commands', () => {
  test.each([
    ['  SET   a\tb  \r\n', ['SET', 'a', 'b']],
    [String.raw`SET "a \"b\" \x41\n\\" 'it\'s \n'` + '\n', ['SET', 'a "b" A\n\\', String.raw`it's \n`]],
    ['GET ""\r\n', ['GET', '']],
    [String.raw`ECHO a"b c"` + '\r\n', ['ECHO', 'ab c']],
    [String.raw`ECHO "\xzz\q"` + '\r\n', ['ECHO', 'xzzq']],
  ])('%j', (line, words) => {
    expect(requestsIn(line)).toEqual([words]);
  });

  test('blank lines are skipped', () => {
    expect(requestsIn('\r\n\n   \r\nPING\r\n')).toEqual([['PING']]);
  });
});

describe('an oversized request', () => {
  test('is consumed and reported, and the next request is parsed', () => {
    const parser = new RequestParser();
    const bytes = LIMITS.maxRedisRequestBytes + 1;
    parser.push(Buffer.from(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${bytes}\r\n`));
    expect(parser.next()).toBeUndefined();
    const piece = Buffer.alloc(MIB);
    for (let left = bytes; left > 0; left -= piece.length) {
      parser.push(piece.subarray(0, Math.min(left, piece.length)));
      expect(parser.next()).toBeUndefined();
    }
    parser.push(Buffer.from('\r\nPING\r\n'));
    const found = parser.next();
    expect(found?.args.map(String)).toEqual(['SET']);
    expect(found?.excessBytes).toBe(bytes + 4);
    expect(parser.next()).toMatchObject({ excessBytes: 0, args: [Buffer.from('PING')] });
  });

  test('includes one with many small arguments', () => {
    const parser = new RequestParser();
    const argument = Buffer.alloc(8 * MIB);
    parser.push(Buffer.from('*35\r\n$4\r\nMSET\r\n'));
    for (let i = 0; i < 34; i++) {
      expect(parser.next()).toBeUndefined();
      parser.push(Buffer.concat([Buffer.from(`$${argument.length}\r\n`), argument, Buffer.from('\r\n')]));
    }
    expect(parser.next()?.excessBytes).toBe(272 * MIB + 4);
  });
});

describe('memory for an incomplete request', () => {
  test('follows the received bytes, not the announced length', () => {
    const parser = new RequestParser();
    parser.push(Buffer.from('*1000000\r\n$3\r\nSET\r\n$60000000\r\nabc'));
    expect(parser.next()).toBeUndefined();
    expect(parser.heldBytes).toBeLessThan(KIB);
    parser.push(Buffer.alloc(MIB));
    expect(parser.next()).toBeUndefined();
    expect(parser.heldBytes).toBeGreaterThanOrEqual(MIB);
    expect(parser.heldBytes).toBeLessThan(MIB + KIB);
  });

  test('is not reserved for bytes that will be discarded', () => {
    const parser = new RequestParser();
    parser.push(Buffer.from(`*2\r\n$3\r\nGET\r\n$${LIMITS.maxRedisRequestBytes}\r\n`));
    expect(parser.next()).toBeUndefined();
    parser.push(Buffer.alloc(MIB));
    expect(parser.next()).toBeUndefined();
    expect(parser.heldBytes).toBeLessThan(KIB);
  });

  test('counts the overhead of empty arguments', () => {
    const parser = new RequestParser();
    parser.push(Buffer.from(`*100001\r\n${'$0\r\n\r\n'.repeat(100_000)}`));
    expect(parser.next()).toBeUndefined();
    expect(parser.heldBytes).toBeGreaterThan(100_000 * 50);
  });

  test('is released between two requests', () => {
    const parser = new RequestParser();
    parser.push(request('SET', 'a', 'b'));
    expect(parser.next()).toBeDefined();
    expect(parser.heldBytes).toBe(0);
  });
});

test('the command name of a request is in lower case, whatever its case and the previous request', () => {
  const parser = new RequestParser();
  const sent = [
    'GET',
    'get',
    'Get',
    'SET',
    'x'.repeat(40),
    ...Array.from({ length: 12 }, (_, i) => `CMD${i}`),
    'GET',
    '',
  ];
  parser.push(Buffer.from(sent.map((name) => `*1\r\n$${name.length}\r\n${name}\r\n`).join('') + 'Ping now\r\n'));
  for (const name of sent) {
    expect(parser.next()).toEqual({ name: name.toLowerCase(), args: [Buffer.from(name)], excessBytes: 0 });
  }
  expect(parser.next()).toMatchObject({ name: 'ping', args: [Buffer.from('Ping'), Buffer.from('now')] });
});

test('arguments outlive borrowed input and released values, however the input is split and whenever it is parsed', () => {
  const reads = fc.record({
    bytes: fc.integer({ min: 1, max: 20_000 }),
    isBorrowed: fc.boolean(),
    isLate: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(fc.nat(30_000), { maxLength: 6 }), fc.infiniteStream(reads), (sizes, steps) => {
      const sent = sizes.map((size, i) => [i % 3 === 2 ? 'APPEND' : 'SET', `key${i}`, String(i).repeat(size)]);
      const input = sent
        .map((words) => `*3\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`)
        .join('');
      const buffers = new PoisoningBufferPool();
      const parser = new RequestParser('client', buffers);
      const parsed: Buffer[][] = [];
      const drain = (): void => {
        for (let next = parser.next(); next !== undefined; next = parser.next()) {
          const value = next.args[2]!;
          parsed.push(next.args.with(2, next.name === 'set' ? Buffer.from(value) : value));
          if (next.name === 'set') buffers.release(value);
        }
      };
      let at = 0;
      for (const { bytes, isBorrowed, isLate } of steps) {
        if (at >= input.length) break;
        const chunk = Buffer.from(input.slice(at, (at += bytes)));
        parser.push(chunk, isBorrowed);
        if (!isLate) drain();
        parser.endBorrowing();
        if (isBorrowed) chunk.fill(POISON);
        drain();
      }
      expect(parsed.map((args) => args.map(String))).toEqual(sent);
    }),
  );
});
