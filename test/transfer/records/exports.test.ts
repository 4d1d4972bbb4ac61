/** Tests the files that other programs export: what surrounds their data, and how they spell it. */
import { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { readRecords } from '../../../src/transfer/records/read-records.js';
import { dumpMarks } from '../../../src/transfer/records/trailer.js';
import { formatRecord, read } from './read.js';

const shown = async (...given: Parameters<typeof read>): Promise<string[]> =>
  (await read(...given)).records.map(formatRecord);

describe('around a table', () => {
  test.each([
    ['a title', 'Fruit prices\nkey,value\na,1\nb,2\n', 'Fruit prices'],
    ['a title with a comma', 'Fruit, "March\r\n\r\nkey,value\r\na,1\r\nb,2\r\n', 'March'],
    ['a title in a spreadsheet', '"Fruit; March";\nkey;value\na;1\nb;2\n', 'March'],
    ['a comment', '# from shop, eu\nkey,value\na,1\nb,2\n# done\n', '# done'],
    ['a footer', 'key,value\na,1\nb,2\n\nAll prices in euros\n', 'in euros'],
    ['a footer in a spreadsheet', 'key,value\na,1\nb,2\n,\nExported on Monday,\n', 'Monday'],
    ['a total of another column', 'key,value,size\na,1,5\nb,2,5\nTotal,,10\n', 'Total'],
    ['Markdown fences', '```csv\nkey,value\na,1\nb,2\n```\n', '```'],
    ['a repeated header', 'key,value\na,1\n\uFEFF"Key","Value"\nb,2\n', 'line 3'],
    [
      'a repeated Markdown header',
      '| key | value |\n|---|---|\n| a | 1 |\n\n| key | value |\n|---|---|\n| b | 2 |\n',
      'line 5',
    ],
    ['the row counts of psql -A', 'key|value\na|1\n(1 row)\nkey|value\nb|2\n(1 row)\n', 'line 4'],
    ['a row without a key', 'key,value\na,1\n,7\nb,2\n', 'the key is empty'],
  ])('%s is skipped and reported', async (_, content, note) => {
    const { records, notes } = await read(content);
    expect(records.map(formatRecord)).toEqual(['a=1', 'b=2']);
    expect(notes.join()).toContain(note);
  });

  test('rows that only resemble those are loaded', async () => {
    const content = 'key,value\nkey,7\n\npage 1,x\n#tag,y\n';
    expect(await shown(content)).toEqual(['key=7', 'page 1=x', '#tag=y']);
  });

  test.each([
    ['a row above the header', 'a,1\nkey,value\nb,2\n', 'remove line 1'],
    ['a truncated row', 'key,value\na,1\nb', 'line 3: it has 1 fields'],
    ['the rest of an unquoted value', 'key,value\na,first line\nsecond line\n', 'must be quoted'],
    ['text between rows', 'key,value\na,1\n\nSecond part\nb,2\n', 'line 4'],
    ['a header with other columns', 'key,value\na,1\nvalue,key\n2,b\n', 'line 3: a table with other columns'],
  ])('%s is refused', async (_, content, message) => {
    await expect(read(content)).rejects.toThrow(message);
  });
});

describe.each(['|', '\t'])('quotes between %j', (delimiter) => {
  const table = (...rows: string[]): string => `${rows.join('\n')}\n`.replaceAll('|', delimiter);

  test('that CSV would not need are refused, unless the format is given', async () => {
    const content = table('key|value', 'a|"cherry"');
    await expect(read(content, undefined, undefined, 'out.csv')).rejects.toThrow(/--format table.*--format csv/);
    expect([await shown(content, 'table'), await shown(content, 'csv')]).toEqual([['a="cherry"'], ['a=cherry']]);
    expect(await shown(table('key|value', 'a|"open', 'b|"x" y'), 'table')).toEqual(['a="open', 'b="x" y']);
  });

  test('are those of CSV where it needs them, or where the header has them', async () => {
    expect(await shown(table('key|value', 'a|"x|""y"""', 'b|{"n":"1"}'))).toEqual([
      `a=x${delimiter}"y"`,
      'b={"n":"1"}',
    ]);
    expect(await shown(table('"key"|"value"', 'a|"cherry"'))).toEqual(['a=cherry']);
  });
});

test('a field column makes hashes in any position, and a hash has one TTL', async () => {
  expect(await shown('key,value,field\ncart,2,apples\ncart,1,pears\n')).toEqual(['cart={apples: 2, pears: 1}']);
  await expect(read('key,field,value,ttlMs\ncart,a,1,\ncart,b,2,500\n')).rejects.toThrow('line 3: its TTL differs');
});

test.each([
  ['"ttlMs":600', { ttlMs: 600 }],
  ['"ttlSeconds":6,"db":0', { ttlMs: 6_000 }],
  ['"ttl":6,"db":0', { ttlMs: 6_000 }],
  ['"ttl":"6s","db":0', { ttlMs: 6_000 }],
  ['"ttl":4102444800000', { endsAtMs: 4_102_444_800_000 }],
  ['"endsAtMs":4102444800000,"ttl":-1', { endsAtMs: 4_102_444_800_000 }],
])('a typed record keeps %s', async (expiry, expected) => {
  for (const typed of ['"type":"string","value":"x"', '"type":"hash","value":{"f":"x"}', '"type":"json","value":"1"'])
    expect(await read(`{"key":"a",${typed},${expiry}}\n`)).toMatchObject({ records: [expected], notes: [] });
});

test('the other fields of a typed record are reported or refused', async () => {
  const record = (field: string): string => `{"key":"a","type":"string","value":"x",${field}}\n`;
  expect((await read(record('"owner":"ann"'))).notes).toEqual(['fields that are not loaded: owner']);
  await expect(read(record('"expires":5'))).rejects.toThrow('there is no field "expires"');
});

test.each(['"{\\"n\\":9007199254740993}"', '{"n":9007199254740993}'])(
  'the typed document %s is loaded exactly',
  async (value) => {
    const { records } = await read(`{"key":"a","type":"json","value":${value}}\n`);
    expect(records.map((record) => [record.as, formatRecord(record)])).toEqual([['json', 'a={"n":9007199254740993}']]);
  },
);

test('a continuation at the end of a .properties file keeps its key', async () => {
  expect(await shown('a=1\nb=2\\', 'properties')).toEqual(['a=1', 'b=2']);
});

test.each([0, 1])('the libraries of a dump with %i keys are read byte for byte', async (count) => {
  const libraries = [Buffer.from('#!lua name=é'), Buffer.of(0xff)];
  const line = JSON.stringify({ ...(count > 0 && { key: 'a', value: '1' }), ...dumpMarks(count, true, libraries) });
  const [found, omissions]: [Buffer[], unknown[]] = [[], []];
  const records = readRecords({
    name: 'dump',
    stream: Readable.from([line]),
    onLibrary: (code) => found.push(code),
    onNote: (_, omission) => omissions.push(omission),
  });
  let loaded = 0;
  for await (const _ of records) loaded++;
  expect([loaded, found, omissions.filter(Boolean)]).toEqual([count, libraries, []]);
});
