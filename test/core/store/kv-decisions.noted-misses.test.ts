import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { toLatin1 } from '../../../src/base/bytes.js';
import { ALL_DATABASES, databaseOf, keyIn } from '../../../src/protocol/databases.js';
import { NotedMisses } from '../../../src/core/store/noted-misses.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type WriteRequest } from '../../../src/protocol/requests.js';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const key = bytes('key');

function noteIn(misses: NotedMisses, of: Uint8Array = key): string {
  const reply = misses.answer({ type: 'get', key: of, notesMiss: true }, { type: 'get', value: null, version: 0 });
  return (reply.type === 'get' && reply.miss) || 'none';
}

function setAfter(miss: string, of: Uint8Array = key): WriteRequest {
  const condition = { type: 'absent', miss } as const;
  return { type: 'set', key: of, value: key, lifetime: NO_EXPIRY, condition, returnOld: false };
}

/** Whether a set that depends on `miss` may store its value in a key that is missing. */
function isKnown(misses: NotedMisses, miss: string, of: Uint8Array = key): boolean {
  const settled = misses.settle(setAfter(miss, of));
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

  test('with a prefix, however many other prefixes follow', () => {
    const misses = new NotedMisses(1);
    const miss = noteIn(misses);
    misses.invalidatePrefix(bytes('k'));
    for (let i = 0; i < 2_000; i++) misses.invalidatePrefix(bytes(`tenant ${i}:`));
    expect(isKnown(misses, miss)).toBe(false);
    expect(isKnown(misses, noteIn(misses))).toBe(true);
  });

  test('with a long prefix', () => {
    const misses = new NotedMisses(1);
    const long = bytes('k'.repeat(1_000));
    const miss = noteIn(misses, long);
    misses.invalidatePrefix(long.subarray(0, 900));
    expect(isKnown(misses, miss, long)).toBe(false);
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

test('a miss that is noted again outlives the older ones', () => {
  const misses = new NotedMisses(1);
  noteIn(misses);
  for (let i = 0; i < 65_000; i++) noteIn(misses, bytes(`before ${i}`));
  const miss = noteIn(misses);
  for (let i = 0; i < 1_000; i++) noteIn(misses, bytes(`after ${i}`));
  expect(isKnown(misses, miss)).toBe(true);
});

test('in any interleaving, a result is stored exactly if its key was not invalidated since its miss', () => {
  const keys = [...['a', 'a:1', 'b'].map(bytes), keyIn(3, bytes('a')), keyIn(9, bytes('a:1'))];
  const actions = [
    'begin',
    'begin',
    'begin',
    'finish',
    'finish',
    'finish',
    'delete',
    'renew',
    'failover',
    'prefix',
    'flush',
  ] as const;
  const someStep = fc.tuple(fc.constantFrom(...actions), fc.constantFrom(...keys), fc.nat(), fc.boolean());
  const property = fc.property(fc.array(someStep, { maxLength: 60, size: 'max' }), (steps) => {
    let misses = new NotedMisses(1);
    const running: { readonly of: Uint8Array; readonly miss: string; isStale: boolean }[] = [];
    const outdate = (isCovered: (of: Uint8Array) => boolean): void => {
      for (const each of running) each.isStale ||= isCovered(each.of);
    };
    for (const [action, key, choice, isInTransaction] of steps) {
      const settle = (request: KeyRequest): unknown =>
        misses.settle(isInTransaction ? { type: 'transaction', key, unchanged: [], requests: [request] } : request);
      if (action === 'begin') running.push({ of: key, miss: noteIn(misses, key), isStale: false });
      else if (action === 'renew') settle({ type: 'expire', key, lifetime: { type: 'ttl', ttlMs: 1_000 } });
      else if (action === 'delete') {
        settle({ type: 'delete', key, condition: ALWAYS });
        outdate((of) => of === key);
      } else if (action === 'prefix') {
        misses.invalidatePrefix(key);
        outdate((of) => toLatin1(of).startsWith(toLatin1(key)));
      } else if (action === 'flush') {
        const database = choice % 4 === 0 ? ALL_DATABASES : databaseOf(key);
        misses.settle({ type: 'flush', database });
        outdate((of) => database === ALL_DATABASES || databaseOf(of) === database);
      } else if (action === 'failover') {
        misses = new NotedMisses(misses.generation + 1);
        outdate(() => true);
      } else {
        for (const done of running.splice(choice % running.length, 1)) {
          expect(isKnown(misses, done.miss, done.of)).toBe(!done.isStale);
          if (!done.isStale) outdate((of) => of === done.of);
        }
      }
    }
  });
  fc.assert(property, { numRuns: 500 });
});
