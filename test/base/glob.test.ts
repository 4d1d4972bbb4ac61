import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { literalPrefix, matchesGlob } from '../../src/base/glob.js';

/** Returns whether a class such as [^a-c] matches the letter, and the rest of the pattern. */
function readClass(pattern: string, char: string): { readonly has: boolean; readonly rest: string } {
  // The character is escaped, starts a range, or is a literal.
  const [, negated, inner = '', rest = ''] = /^\[(\^?)((?:\\[^]|[^\]]-[^]|[^\]])*)\]?([^]*)$/.exec(pattern) ?? [];
  const isIn = (inner.match(/\\[^]|[^]-[^]|[^]/g) ?? []).some((part) => {
    if (part.length === 2) return part[1] === char;
    const [from = '', to = ''] = [part.at(0), part.at(-1)].sort();
    return char >= from && char <= to;
  });
  return { has: isIn !== (negated === '^'), rest };
}

/** A backtracking reference matcher. */
function referenceMatches(pattern: string, text: string): boolean {
  const [first] = pattern;
  if (first === undefined) return text === '';
  if (first === '*') {
    return referenceMatches(pattern.slice(1), text) || (text !== '' && referenceMatches(pattern, text.slice(1)));
  }
  const [char] = text;
  if (char === undefined) return false;
  if (first === '?') return referenceMatches(pattern.slice(1), text.slice(1));
  if (first === '[') {
    const { has, rest } = readClass(pattern, char);
    return has && referenceMatches(rest, text.slice(1));
  }
  const isEscape = first === '\\' && pattern.length > 1;
  return pattern[isEscape ? 1 : 0] === char && referenceMatches(pattern.slice(isEscape ? 2 : 1), text.slice(1));
}

const matches = (pattern: string, text: string): boolean => matchesGlob(Buffer.from(pattern), Buffer.from(text));

test.each([
  ['user:*', 'user:1', 'use:1'],
  ['h?llo', 'hello', 'hllo'],
  ['h[ae]llo', 'hallo', 'hillo'],
  ['h[^e]llo', 'hallo', 'hello'],
  ['h[a-c]llo', 'hbllo', 'hdllo'],
  ['h[c-a]llo', 'hbllo', 'hdllo'],
  [String.raw`a\*`, 'a*', 'ab'],
  [String.raw`[\]]`, ']', '\\'],
  ['a\\', 'a\\', 'a'],
  ['[abc', 'c', 'd'],
  ['a**b', 'ab', 'abc'],
  ['', '', 'a'],
])('%j matches %j and not %j', (pattern, text, other) => {
  expect(matches(pattern, text)).toBe(true);
  expect(matches(pattern, other)).toBe(false);
});

describe('of any pattern and text', () => {
  const letters = fc.constantFrom(...'aabbc-^]');
  const somePattern = fc.string({ unit: fc.constantFrom(...'aabbc**?[[]^-\\'), maxLength: 12 });
  const someText = fc.string({ unit: letters, maxLength: 10 });

  test('the result agrees with exhaustive matching', () => {
    fc.assert(
      fc.property(somePattern, someText, (pattern, text) => {
        expect(matches(pattern, text)).toBe(referenceMatches(pattern, text));
      }),
      { numRuns: 5_000 },
    );
  });

  test('every match begins with the literal prefix', () => {
    fc.assert(
      fc.property(somePattern, someText, (pattern, text) => {
        const prefix = Buffer.from(literalPrefix(Buffer.from(pattern))).toString();
        expect(!matches(pattern, text) || text.startsWith(prefix)).toBe(true);
      }),
      { numRuns: 5_000 },
    );
  });
});

test('the prefix covers the literal start of the pattern', () => {
  const prefixOf = (pattern: string): string => Buffer.from(literalPrefix(Buffer.from(pattern))).toString();
  expect(['user:*', String.raw`a\*b?`, 'a[b]', 'all', '*a'].map(prefixOf)).toEqual(['user:', 'a*b', 'a', 'all', '']);
});

test('a hostile pattern examines each byte of the text only a few times', () => {
  let checks = 0;
  const text = new Proxy(new Uint8Array(2_000).fill(0x61), {
    get: (bytes, name) => {
      if (name !== 'length') checks++;
      return Reflect.get(bytes, name, bytes) as unknown;
    },
  });
  const pattern = Buffer.from(`${'*a'.repeat(50)}*b`);
  expect(matchesGlob(pattern, text)).toBe(false);
  expect(checks).toBeLessThanOrEqual(pattern.length * text.length);
});
