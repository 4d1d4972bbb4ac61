import { expect, test } from 'vitest';
import { legible } from '../../src/base/legible.js';

test('a bidirectional control character is shown by its code point', () => {
  expect(legible('invoice\u202egnp.exe')).toBe('invoice\\u202egnp.exe');
  expect(legible('שלום, 你好 🍒 <b>')).toBe('שלום, 你好 🍒 <b>');
});

test('a long text is cut off between two characters', () => {
  expect(legible('🍒'.repeat(9), 3)).toBe('🍒🍒🍒…');
  expect(legible('🍒🍒🍒', 3)).toBe('🍒🍒🍒');
  expect(legible('abc', 3)).toBe('abc');
});
