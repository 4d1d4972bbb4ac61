import { expect, test } from 'vitest';
import { sanitizeText } from '../../src/base/sanitize-text.js';

test('a bidirectional control character is shown by its code point', () => {
  expect(sanitizeText('invoice\u202egnp.exe')).toBe('invoice\\u202egnp.exe');
  expect(sanitizeText('שלום, 你好 🍒 <b>')).toBe('שלום, 你好 🍒 <b>');
});

test('a long text is truncated at a character boundary', () => {
  expect(sanitizeText('🍒'.repeat(9), 3)).toBe('🍒🍒🍒…');
  expect(sanitizeText('🍒🍒🍒', 3)).toBe('🍒🍒🍒');
  expect(sanitizeText('abc', 3)).toBe('abc');
});
