import { describe, expect, test } from 'vitest';
import { bytesOf, type PinnedValue } from '../../../src/protocol/replies.js';
import { writeReply, type ReplySink } from '../../../src/redis/resp/encode-reply.js';
import { errorReply, OK, releaseRedisReply, type Protocol, type Reply } from '../../../src/redis/resp/replies.js';

function written(reply: Reply, protocol: Protocol): string {
  const parts: Uint8Array[] = [];
  const sink: ReplySink = {
    text: (text) => void parts.push(Buffer.from(text, 'latin1')),
    bytes: (bytes) => void parts.push(bytes),
    bulk: (bytes, from = 0, to = bytes.length) =>
      void parts.push(Buffer.from(`$${to - from}\r\n`), bytes.subarray(from, to), Buffer.from('\r\n')),
    pinned: (value) => void parts.push(...value.parts.map(bytesOf)),
  };
  writeReply(sink, reply, protocol);
  return Buffer.concat(parts).toString();
}

function pinned(...parts: string[]): PinnedValue & { released: number } {
  const bytes = parts.join('').length;
  return {
    parts: parts.map((part) => Buffer.from(part)),
    bytes,
    released: 0,
    release() {
      this.released++;
    },
  };
}

const MAP: Reply = { type: 'map', entries: [['proto', 3], ['modules', []]] }; // prettier-ignore

describe('each reply in both versions of the protocol', () => {
  test.each<[string, Reply, string, string]>([
    ['a status', OK, '+OK\r\n', '+OK\r\n'],
    ['an error', errorReply('ERR no'), '-ERR no\r\n', '-ERR no\r\n'],
    ['an error that quotes lines', errorReply('ERR a\r\n+OK\nb'), '-ERR a +OK b\r\n', '-ERR a +OK b\r\n'],
    ['an integer', 7, ':7\r\n', ':7\r\n'],
    ['a large integer', 2n ** 63n - 1n, ':9223372036854775807\r\n', ':9223372036854775807\r\n'],
    ['a text, its length in bytes', 'é', '$2\r\né\r\n', '$2\r\né\r\n'],
    ['bytes', Uint8Array.of(13, 10), '$2\r\n\r\n\r\n', '$2\r\n\r\n\r\n'],
    ['no bytes', new Uint8Array(), '$0\r\n\r\n', '$0\r\n\r\n'],
    ['nothing', null, '$-1\r\n', '_\r\n'],
    ['no array', { type: 'null-array' }, '*-1\r\n', '_\r\n'],
    ['an array', ['a', null, [1]], '*3\r\n$1\r\na\r\n$-1\r\n*1\r\n:1\r\n', '*3\r\n$1\r\na\r\n_\r\n*1\r\n:1\r\n'],
    [
      'a map',
      MAP,
      '*4\r\n$5\r\nproto\r\n:3\r\n$7\r\nmodules\r\n*0\r\n',
      '%2\r\n$5\r\nproto\r\n:3\r\n$7\r\nmodules\r\n*0\r\n',
    ],
    ['a set', { type: 'set', items: [1, 2] }, '*2\r\n:1\r\n:2\r\n', '~2\r\n:1\r\n:2\r\n'],
    ['a text for people', { type: 'text', text: 'hé' }, '$3\r\nhé\r\n', '=7\r\ntxt:hé\r\n'],
    ['a value in the store', { type: 'pinned', value: pinned('ab', 'c') }, '$3\r\nabc\r\n', '$3\r\nabc\r\n'],
  ])('%s', (_, reply, old, recent) => {
    expect([written(reply, 2), written(reply, 3)]).toEqual([old, recent]);
  });
});

test('a discarded reply releases all its values', () => {
  const values = [pinned('a'), pinned('b')] as const;
  releaseRedisReply([{ type: 'pinned', value: values[0] }, null, [{ type: 'pinned', value: values[1] }]]);
  expect(values.map(({ released }) => released)).toEqual([1, 1]);
});
