import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseDuration, splitEndpoints } from '../../../src/admin/connection.js';
import { readValue } from '../../../src/cli/flags/read-value.js';
import { formatLine, formatValue, parseKeyArgument } from '../../../src/base/bytes.js';
import { readableTtl } from '../../../src/cli/tables/values.js';

test.each([
  ['', { value: '' }],
  ['cherry', { value: 'cherry' }],
  ['süß', { value: 'süß' }],
])('text "%s" is shown unchanged', (text, shown) => {
  expect(formatValue(Buffer.from(text))).toEqual(shown);
});

test('binary values are shown in base64', () => {
  expect(formatValue(Uint8Array.of(0xff, 0xfe))).toEqual({ valueBase64: '//4=' });
});

test('a byte order mark is part of the value', () => {
  expect(formatValue(Uint8Array.of(0xef, 0xbb, 0xbf, 0x61))).toEqual({ value: '\ufeffa' });
});

test.each([
  ['fruit', 'fruit'],
  ['two\nlines', 'base64:dHdvCmxpbmVz'],
  [Buffer.of(0, 255), 'base64:AP8='],
  ['two\u2028lines', 'base64:dHdv4oCobGluZXM='],
  ['base64:AP8=', 'base64:YmFzZTY0OkFQOD0='],
  ['base64:', 'base64:'],
  ['base64:fruit', 'base64:fruit'],
  ['base64:ZnJ1aXQ=', 'base64:ZnJ1aXQ='],
])('the key %j is shown as %s, which is also valid input', (key, shown) => {
  expect(formatLine(Buffer.from(key))).toBe(shown);
  expect(Buffer.from(parseKeyArgument(shown))).toEqual(Buffer.from(key));
});

test('a value is the argument, or the bytes of a file, not both', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-values-'));
  try {
    const file = join(folder, 'value');
    writeFileSync(file, Buffer.of(0, 0xff, 10));
    expect(await readValue('cherry', undefined)).toEqual(Buffer.from('cherry'));
    expect(await readValue('', undefined)).toEqual(Buffer.of());
    expect(await readValue(undefined, file)).toEqual(Buffer.of(0, 0xff, 10));
    await expect(readValue('cherry', file)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(readValue(undefined, join(folder, 'absent'))).rejects.toThrow(/^--file cannot be read: .*ENOENT/);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test.each([
  ['500ms', 500],
  ['5s', 5_000],
  ['1.5h', 5_400_000],
  [' 2m ', 120_000],
  ['1d', 86_400_000],
  ['5 s', 5_000],
  ['1h30m', 5_400_000],
  ['2 hours 5 min', 7_500_000],
])('%s is %d ms', (text, ms) => {
  expect(parseDuration('timeout', text)).toBe(ms);
});

test.each(['', '5', 's', '-5s', '1e3s', 'five', '5s5', '5s1h', '1h 1h', '3 moons', `${'9'.repeat(16)}s`])(
  '"%s" is not a duration',
  (text) => {
    expect(() => parseDuration('timeout', text)).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT', message: expect.stringContaining('--timeout is') as string }),
    );
  },
);

test('endpoints are separated by commas, with or without spaces', () => {
  expect(splitEndpoints(' a:1, b:2,,')).toEqual(['a:1', 'b:2']);
  expect(splitEndpoints('')).toEqual([]);
});

test('a TTL of minutes or more is also shown in those units', () => {
  expect([null, 5_000, 3_599_163].map(readableTtl)).toEqual(['for ever', '5000 ms', '3599163 ms (59 min)']);
});
