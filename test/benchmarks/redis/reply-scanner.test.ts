import { describe, expect, it } from 'vitest';
import { BULK, ERROR, INTEGER, NIL, ReplyScanner, SIMPLE } from './reply-scanner.js';

type Seen = readonly [type: number, value: number];

/** Returns the replies that a scanner finds in these chunks. */
function scanned(...chunks: readonly Uint8Array[]): { seen: Seen[]; errorText: string } {
  const seen: Seen[] = [];
  const scanner = new ReplyScanner((type, value) => seen.push([type, value]));
  for (const chunk of chunks) scanner.scan(chunk, chunk.length);
  return { seen, errorText: scanner.errorText };
}

const REPLIES = Buffer.from(
  '+OK\r\n' +
    ':1\r\n' +
    '$-1\r\n' +
    '$0\r\n\r\n' +
    '$15\r\n\r\n-ERR no\r\n$5\r\n\r\n' + // a value that looks like replies
    '-READONLY not here\r\n' +
    ':-20\r\n' +
    '$3\r\nabc\r\n',
);
const EXPECTED: readonly Seen[] = [
  [SIMPLE, 0],
  [INTEGER, 1],
  [BULK, NIL],
  [BULK, 0],
  [BULK, 15],
  [ERROR, 0],
  [INTEGER, -20],
  [BULK, 3],
];

describe('the reply scanner', () => {
  it('distinguishes errors, nil, numbers and values, whatever the values contain', () => {
    expect(scanned(REPLIES)).toEqual({ seen: EXPECTED, errorText: 'READONLY not here' });
  });

  it('gives the same result wherever the input is split', () => {
    for (let first = 0; first <= REPLIES.length; first++) {
      for (let second = first; second <= REPLIES.length; second++) {
        const chunks = [REPLIES.subarray(0, first), REPLIES.subarray(first, second), REPLIES.subarray(second)];
        expect(scanned(...chunks)).toEqual({ seen: EXPECTED, errorText: 'READONLY not here' });
      }
    }
    const single = Array.from(REPLIES, (byte) => Uint8Array.of(byte));
    expect(scanned(...single).seen).toEqual(EXPECTED);
  });

  it('counts a reply only when its last byte has arrived', () => {
    expect(scanned(Buffer.from('$3\r\nabc\r')).seen).toEqual([]);
    expect(scanned(Buffer.from('+OK\r')).seen).toEqual([]);
  });

  it('ignores bytes beyond the given length', () => {
    const seen: Seen[] = [];
    new ReplyScanner((type, value) => seen.push([type, value])).scan(Buffer.from(':1\r\n:2\r\n'), 4);
    expect(seen).toEqual([[INTEGER, 1]]);
  });

  it('rejects protocol violations, including a value with the wrong length', () => {
    for (const text of ['HTTP/1.1 400\r\n', '*1\r\n', ':x\r\n', '+OK\rx', '$2\r\nabc\r\n', '$4\r\nabc\r\n+OK\r\n']) {
      expect(() => scanned(Buffer.from(text)), text).toThrow('not the Redis protocol');
    }
  });
});
