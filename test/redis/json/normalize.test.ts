import { isUtf8 } from 'node:buffer';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { finished } from '../../../src/base/paced.js';
import { normalizeJson } from '../../../src/redis/json/normalize.js';
import { BYTES_PER_SLICE, JsonError } from '../../../src/redis/json/syntax.js';
import { runs } from '../../support/effort.js';

const normal = (text: string | Uint8Array): string =>
  Buffer.from(finished(normalizeJson(Buffer.from(text))).text).toString();

test.each([
  ['[1, 1.0, 1e2, -0, 1.50, 1e16, 0.00001, 1e-6]', '[1,1.0,100.0,-0.0,1.5,1e16,0.00001,1e-6]'],
  ['[-9223372036854775808,18446744073709551615]', '[-9223372036854775808,18446744073709551615]'],
  ['18446744073709551616', '1.8446744073709552e19'],
  ['{"2":1,\r\n\t"1":{ },"__proto__":[ ]}', '{"2":1,"1":{},"__proto__":[]}'],
  [String.raw`"\u00e9\ud83d\ude00\/\u000A\u001F\u0022"`, String.raw`"é😀/\n\u001f\""`],
  [String.raw`[{"a":1,"b":{"x":1,"x":2},"\u0061":[3]},4]`, '[{"a":[3],"b":{"x":2}},4]'],
])('%s is stored as %s', (given, stored) => expect(normal(given)).toBe(stored));

test.each([
  ['', 'expected value at line 1 column 1'],
  ['{\n  "a": 1,\n}', 'key must be a string at line 3 column 1'],
  ['[1 2]', 'expected `,` or `]` at line 1 column 4'],
  ['1e999', 'number out of range'],
  [String.raw`"\ud83d"`, 'lone surrogate'],
  ['['.repeat(129), 'more than 128 levels at line 1 column 129'],
])('an invalid text is refused (%#)', (given, problem) => expect(() => normal(given)).toThrow(problem));

test('a pause at any position leaves the result unchanged', () => {
  const text = String.raw`{"é\n":1.50, "\u00e9\n":"😀\ud83d\ude00"}`;
  for (let gap = 0; gap < 900; gap += 29) {
    const padding = `["${'x'.repeat(BYTES_PER_SLICE - gap)}",`;
    expect(normal(`${padding}${text}]`).slice(padding.length)).toBe('{"é\\n":"😀😀"}]');
  }
});

test('duplicates are found among many names, and among long ones', () => {
  const members = [...Array(5_000).keys(), 'x'.repeat(20_000)].map((name) => `"${name}":1`).join();
  expect(normal(`{${members.replaceAll(':1', ':0')},${members}}`)).toBe(`{${members}}`);
});

/** Works like `JSON.parse`, and also refuses what Redis cannot store. */
function parsed(bytes: Buffer): unknown {
  if (!isUtf8(bytes)) throw new SyntaxError();
  return JSON.parse(bytes.toString(), (name, value: unknown) => {
    const isBroken = [name, value].some((each) => typeof each === 'string' && /\p{Surrogate}/u.test(each));
    if (isBroken || value === Infinity || value === -Infinity) throw new SyntaxError();
    return value;
  });
}

function unless(kind: new () => Error, run: () => unknown): unknown {
  try {
    return run();
  } catch (error) {
    if (error instanceof kind) return undefined;
    throw error;
  }
}

test('damaged documents are accepted and read as by JSON.parse', () => {
  const byte = fc.oneof(fc.nat(255), fc.constantFrom(...Buffer.from('{}[],:"\\ u0-.e')));
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(1), fc.array(byte, { maxLength: 1 })), { maxLength: 2 });
  const property = fc.property(fc.json({ stringUnit: 'binary' }), changes, (text, edits) => {
    const bytes = [...Buffer.from(text)];
    for (const [at, removed, added] of edits) bytes.splice(at % (bytes.length + 1), removed, ...added);
    const given = Buffer.from(bytes);
    expect(unless(JsonError, () => JSON.parse(normal(given)))).toEqual(unless(SyntaxError, () => parsed(given)));
  });
  fc.assert(property, { numRuns: runs(4_000) });
});
