import { Readable } from 'node:stream';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { csvRows, type Row } from '../../../src/transfer/records/csv-reader.js';

async function rowsOf(pieces: readonly string[]): Promise<Row[]> {
  const rows: Row[] = [];
  for await (const row of csvRows('file', Readable.from(pieces), { delimiter: ',', isPadded: false })) rows.push(row);
  return rows;
}

test.each([
  ['a,b\nc,d\n', [['a', 'b'], ['c', 'd']]], // prettier-ignore
  ['a,b\r\nc,d', [['a', 'b'], ['c', 'd']]], // prettier-ignore
  ['"a,1","b ""x"""\n', [['a,1', 'b "x"']]],
  ['"two\nlines",x\n', [['two\nlines', 'x']]],
  ['a,\n,b\n', [['a', ''], ['', 'b']]], // prettier-ignore
  ['""\n', [['']]],
  ['a\n\n\nb\n', [['a'], ['b']]],
  ['a,{"b": 5}\n', [['a', '{"b": 5}']]],
  ['', []],
])('%j has the rows %j', async (text, expected) => {
  expect((await rowsOf([text])).map(({ fields }) => fields)).toEqual(expected);
});

test('a row records its starting line', async () => {
  const rows = await rowsOf(['a,b\n"x\r\ny",c\n\nd,e\n']);
  expect(rows.map(({ line }) => line)).toEqual([1, 2, 5]);
});

test.each([
  ['x,"a"b\n', 1],
  ['a\nb\n"never\nclosed', 3],
])('%j is malformed in line %i', async (text, line) => {
  await expect(rowsOf([text])).rejects.toThrow(`line ${line}`);
});

test('RFC 4180 input round-trips, wherever it is split', async () => {
  const field = fc.string({ unit: fc.constantFrom('a', ',', '"', '\n', ' ', 'ß') });
  const rows = fc.array(fc.array(field, { minLength: 2, maxLength: 4 }), { maxLength: 6 });
  await fc.assert(
    fc.asyncProperty(rows, fc.array(fc.nat(200)), async (table, cuts) => {
      const quoted = table
        .map((fields) => fields.map((text) => `"${text.replaceAll('"', '""')}"`).join(','))
        .join('\n');
      const at = [0, ...cuts.map((cut) => cut % (quoted.length + 1)).sort((a, b) => a - b), quoted.length];
      const pieces = at.slice(1).map((end, i) => quoted.slice(at[i], end));
      expect((await rowsOf(pieces)).map(({ fields }) => fields)).toEqual(table);
    }),
  );
});
