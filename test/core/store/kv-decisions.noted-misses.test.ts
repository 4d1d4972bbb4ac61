import { describe, expect, test } from 'vitest';
import { NotedMisses } from '../../../src/core/store/noted-misses.js';
import { ALWAYS, NO_EXPIRY, type WriteRequest } from '../../../src/core/store/requests.js';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const key = bytes('key');

function noteIn(misses: NotedMisses, of: Uint8Array = key): string {
  const reply = misses.answer({ type: 'get', key: of, notesMiss: true }, { type: 'get', value: null, version: 0 });
  return (reply.type === 'get' && reply.miss) || 'none';
}

function setAfter(miss: string): WriteRequest {
  const condition = { type: 'absent', miss } as const;
  return { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition, returnOld: false };
}

/** Whether a set that depends on `miss` may store its value in a key that is missing. */
function isKnown(misses: NotedMisses, miss: string): boolean {
  const settled = misses.settle(setAfter(miss));
  return settled.type === 'set' && settled.condition.type === 'absent' && !('miss' in settled.condition);
}

test('a miss is recorded only on request, and only if there is no value', () => {
  const misses = new NotedMisses(1);
  const missing = { type: 'get', value: null, version: 0 } as const;
  const found = { type: 'get', value: key, version: 3 } as const;
  expect(misses.answer({ type: 'get', key }, missing)).toBe(missing);
  expect(misses.answer({ type: 'get', key, notesMiss: true }, found)).toBe(found);
});

test('of concurrent clients that missed a key, one stores its value', () => {
  const misses = new NotedMisses(1);
  const [first, second] = [noteIn(misses), noteIn(misses)];
  expect([isKnown(misses, second), isKnown(misses, first)]).toEqual([true, false]);
});

describe('a recorded miss is invalidated', () => {
  const set = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
  const remove = { type: 'delete', key, condition: ALWAYS } as const;
  const writes: WriteRequest[] = [
    set,
    remove,
    { type: 'expire', key, lifetime: { type: 'until', atMs: 1 } },
    { type: 'increment', key, delta: 1n },
    { type: 'append', key, value: key },
    { type: 'flush' },
    { type: 'transaction', key, unchanged: [], requests: [{ type: 'get', key }, remove] },
  ];
  test.each(writes.map((write) => [write.type, write] as const))('with a %s', (_, write) => {
    const misses = new NotedMisses(1);
    const miss = noteIn(misses);
    expect(misses.settle(write)).toEqual(write);
    expect(isKnown(misses, miss)).toBe(false);
    const next = noteIn(misses);
    expect(next).not.toBe(miss);
    expect(isKnown(misses, next)).toBe(true);
  });

  test('but not with a write to another key, nor with a read', () => {
    const misses = new NotedMisses(1);
    const miss = noteIn(misses);
    misses.settle({ ...remove, key: bytes('other') });
    misses.settle({ type: 'transaction', key, unchanged: [], requests: [{ type: 'get', key }] });
    expect(isKnown(misses, miss)).toBe(true);
  });

  test('with the epoch in which it was recorded', () => {
    const miss = noteIn(new NotedMisses(1));
    const next = new NotedMisses(2);
    noteIn(next);
    expect(isKnown(next, miss)).toBe(false);
  });

  test('when too many are recorded', () => {
    const misses = new NotedMisses(1);
    const miss = noteIn(misses);
    for (let i = 0; i < 65_600; i++) noteIn(misses, bytes(`key ${i}`));
    const newest = noteIn(misses, bytes('newest'));
    expect(newest).toBe(noteIn(misses, bytes('newest')));
    expect(isKnown(misses, miss)).toBe(false);
  });
});

test('a set in a transaction can depend on a miss, too', () => {
  const misses = new NotedMisses(1);
  const part = setAfter('0.7') as Extract<WriteRequest, { type: 'set' }>;
  const settled = misses.settle({ type: 'transaction', key, unchanged: [], requests: [part] });
  expect(settled).toMatchObject({ requests: [{ condition: { type: 'version' } }] });
});
