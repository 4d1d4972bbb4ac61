import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import type { RecordFormat } from '../../../src/transfer/records/fields.js';
import { readRecords } from '../../../src/transfer/records/read-records.js';
import { writeJsonLine, type KvRecord } from '../../../src/transfer/records/record.js';
import { openInput } from '../../../src/transfer/restore/redis-files.js';
import { read, formatRecord } from './read.js';

const recordsOf = async (format: RecordFormat, text: string): Promise<readonly KvRecord[]> =>
  (await read(text, format)).records;

async function shown(content: string | Buffer, format?: RecordFormat, encoding?: string): Promise<string[]> {
  return (await read(content, format, encoding)).records.map(formatRecord);
}

test('a JSON line is a key and a value, as text or as base64, with a time to live if it has one', async () => {
  const lines = ['{"key": "a", "value": "ä"}', '', '{"keyBase64": "/w==", "valueBase64": "AAE=", "ttlMs": 5}'];
  expect(await recordsOf('jsonl', lines.join('\n'))).toEqual([
    { key: Buffer.from('a'), value: Buffer.from('ä'), ttlMs: undefined },
    { key: Buffer.from([0xff]), value: Buffer.from([0, 1]), ttlMs: 5 },
  ]);
});

test('load reads the output of dump', async () => {
  const items = [
    { key: Buffer.from('k'), value: Buffer.from('two\nlines'), version: 1, ttlMs: null },
    { key: Buffer.from([0, 255]), value: Buffer.from([128]), version: 2, ttlMs: 7 },
    { key: Buffer.from('ends\u2028'), value: Buffer.from('of\u2029lines\u0085'), version: 3, ttlMs: null },
  ];
  const text = items.map((item) => writeJsonLine(item, 1_000)).join('');
  expect(text).not.toMatch(/[\u2028\u2029]/);
  expect(await recordsOf('jsonl', text)).toEqual(
    items.map(({ key, value, ttlMs }) => (ttlMs === null ? { key, value } : { key, value, ttlMs, endsAtMs: 1_007 })),
  );
});

test('sets and lists are lists, and sorted sets are objects with scores', async () => {
  const lines = [
    '{"key":"s","set":["a","b"]}',
    '{"key":"l","list":["a","b","a"]}',
    '{"key":"z","zset":{"b":"-inf","a":"1.5"}}',
    '{"key":"bytes","listBase64":["/w==","YQ=="]}',
  ];
  const { records } = await read(lines.join('\n'));
  const written = records.map((record) => writeJsonLine({ ...record, version: 1, ttlMs: null }, 0).trimEnd());
  expect(written).toEqual(lines);
  await expect(read('{"key": "s", "set": "a"}')).rejects.toThrow(/set is not a list/);
  await expect(read('{"key": "s", "set": []}')).rejects.toThrow(/set has no elements/);
  await expect(read('{"key": "z", "zset": {"a": "x"}}')).rejects.toThrow(/zset.a is "x"; a score must be a number/);
});

test('a hash is an object, in base64 if anything in it is binary', async () => {
  const field = (name: string, value: string) => ({ name: Buffer.from(name), value: Buffer.from(value, 'latin1') });
  const base = { value: Buffer.of(), version: 1, ttlMs: null };
  const items = [
    { ...base, key: Buffer.from('text'), fields: [field('a', '1'), field('__proto__', ''), field('', 'x')] },
    { ...base, key: Buffer.from('bytes'), fields: [field('a', '1'), field('b', '\xff')] },
  ];
  const text = items.map((item) => writeJsonLine(item, 1_000)).join('');
  expect(text).toBe(
    '{"key":"text","hash":{"a":"1","__proto__":"","":"x"}}\n{"key":"bytes","hashBase64":{"YQ==":"MQ==","Yg==":"/w=="}}\n',
  );
  expect(await recordsOf('jsonl', text)).toEqual(
    items.map(({ key, value, fields }) => ({ key, value, fields, ttlMs: undefined })),
  );
  await expect(read('{"key": "h", "hash": {"a": 1}}')).rejects.toThrow(/a in hash is a number, not a string/);
  await expect(read('{"key": "h", "hash": {}}')).rejects.toThrow(/hash has no fields/);
});

test('only \\n, \\r\\n and \\r end a line', async () => {
  expect(
    await shown('{"key":"a","value":"x\u2028y\u0085"}\r{"key":"b","value":"1"}\r\n{"key":"c","value":""}'),
  ).toEqual(['a=x\u2028y\u0085', 'b=1', 'c=']);
});

test('a CSV row is a record, with the columns in any order', async () => {
  expect(await recordsOf('csv', 'value,ttlMs,key\n"a,b",,x\n1,500,y')).toEqual([
    { key: Buffer.from('x'), value: Buffer.from('a,b'), ttlMs: undefined },
    { key: Buffer.from('y'), value: Buffer.from('1'), ttlMs: 500 },
  ]);
});

const MENU = ['fruit=cherry', 'dessert=crème brûlée'];

test.each([
  ['semicolons', 'key;value\r\nfruit;cherry\r\ndessert;crème brûlée\r\n'],
  ['tabs', 'key\tvalue\nfruit\tcherry\ndessert\tcrème brûlée\n'],
  ['letter case, spaces and quotes in the header', '" Key ",VALUE\nfruit,cherry\ndessert,crème brûlée\n'],
  ['a space behind each comma', 'key, value\nfruit, cherry\ndessert, "crème brûlée"\n'],
  ['a line that names the delimiter', 'sep=;\r\nkey;value\r\nfruit;cherry\r\ndessert;crème brûlée\r\n'],
  ['line ends of an old Mac', 'key,value\rfruit,cherry\rdessert,crème brûlée\r'],
  ['empty rows and columns', '\n,,\nkey,value,\nfruit,cherry,\n   \ndessert,crème brûlée,\n,,\n,,\n'],
  ['an array', '[\n  {"key": "fruit", "value": "cherry"},\n  {"key": "dessert", "value": "crème brûlée"}\n]\n'],
  ['an array in one line', '[{"key":"fruit","value":"cherry"},{"key":"dessert","value":"crème brûlée"}]'],
  [
    'objects over several lines',
    '{\n "key": "fruit",\n "value": "cherry"\n}\n{\n "key": "dessert", "value": "crème brûlée"}',
  ],
  ['letter case of fields', '{"Key": "fruit", "VALUE": "cherry"}\n{"key": "dessert", "value": "crème brûlée"}'],
])('files with %s are read', async (_, text) => {
  expect(await shown(text)).toEqual(MENU);
  expect(await shown(`\ufeff${text}`)).toEqual(MENU);
  expect(await shown(Buffer.from(`\ufeff${text}`, 'utf16le'))).toEqual(MENU);
  expect(await shown(Buffer.from(text, 'utf16le'))).toEqual(MENU);
  expect(await shown(Buffer.from(`\ufeff${text}`, 'utf16le').swap16())).toEqual(MENU);
  expect(await shown(Buffer.from(text, 'latin1'), undefined, 'windows-1252')).toEqual(MENU);
});

test('characters that Windows-1252 has and Latin-1 lacks are read too', async () => {
  const table = Buffer.concat([Buffer.from('key,value\nprice,'), Buffer.of(0x80), Buffer.from('5\n')]);
  expect(await shown(table, 'csv', 'windows-1252')).toEqual(['price=€5']);
});

test('invalid UTF-8 is refused with its line, and the lines before it are read', async () => {
  const before: string[] = [];
  const stream = Readable.from([Buffer.from('key,value\r\nfruit,cherry\r\ndessert,crème\r\n', 'latin1')]);
  const reading = async (): Promise<void> => {
    for await (const { key } of readRecords({ name: 'menu.csv', stream })) before.push(String(key));
  };
  await expect(reading()).rejects.toThrow(
    'menu.csv: line 3 is not UTF-8. Save the file as UTF-8 (Excel: "CSV UTF-8"), or name its encoding, like --encoding windows-1252',
  );
  expect(before).toEqual(['fruit']);
});

test.each([
  ['key,value,Ttl Ms\na,1,500\n', 500],
  ['key,value,ttl_seconds\na,1,60\n', 60_000],
  ['key,value,TTL (s)\na,1,60\n', 60_000],
  ['key,value,ttl\na,1,12h\n', 43_200_000],
  ['{"key":"a","value":"1","ttl":"30s"}', 30_000],
  ['{"key":"a","value":"1","TTL_MS":"1500"}', 1_500],
])('the time to live of %j is %i ms', async (text, ttlMs) => {
  expect((await read(text)).records).toEqual([{ key: Buffer.from('a'), value: Buffer.from('1'), ttlMs }]);
});

test.each(['ttl', 'expires', 'Expires At', 'EX', 'max-age', 'expiry_ms', 'Lifetime'])(
  'a column %s without a unit is refused, so that no key loses its TTL',
  async (name) => {
    await expect(read(`key,value,${name}\na,1,60\n`)).rejects.toThrow('a TTL is ttlMs (milliseconds)');
    await expect(read(JSON.stringify({ key: 'a', value: '1', [name]: 60 }))).rejects.toThrow('a TTL is ttlMs');
  },
);

test.each(['60000', '60000.0', '6.0E+04'])('a ttlMs of %s is a minute', async (text) => {
  expect((await read(`key,value,ttlMs\na,1,${text}\n`)).records[0]?.ttlMs).toBe(60_000);
});

test.each(['', 'key,value\n', '[]'])('%j is reported as having no keys', async (text) => {
  expect(await read(text)).toEqual({ records: [], notes: [expect.stringMatching(/is empty|has no keys/)] });
});

test('other columns are reported and ignored', async () => {
  expect(await read('key,value,remark\na,1,x\n')).toMatchObject({
    records: [{ key: Buffer.from('a') }],
    notes: ['columns that are not loaded: remark'],
  });
});

test('redis-dump lines are read, and unsupported entries are counted', async () => {
  const lines = [
    '{"db":0,"key":"fruit","ttl":-1,"type":"string","value":"cherry","size":6}',
    '{"db":0,"key":"cart","ttl":-1,"type":"hash","value":{"apple":"2"},"size":6}',
    '{"db":0,"key":"dessert","ttl":60,"type":"string","value":"flan","size":4}',
    '{"db":0,"key":"queue","ttl":-1,"type":"list","value":["a"],"size":1}',
  ];
  expect(await shown(lines.join('\n'))).toEqual(['fruit=cherry', 'cart={apple: 2}', 'dessert=flan for 60000 ms']);
  expect((await read(lines.join('\n'))).notes).toEqual([
    '1 list skipped: only strings, hashes and JSON documents are loaded from such a file',
  ]);
});

test('the JSON of rdb-tools is read, with a note that it has no TTLs', async () => {
  const { records, notes } = await read('[{\r\n"fruit":"cherry",\r\n"cart":{"apple":"2"}}]');
  expect(records).toEqual([{ key: Buffer.from('fruit'), value: Buffer.from('cherry'), ttlMs: undefined }]);
  expect(notes).toEqual([
    expect.stringContaining('omits TTLs:'),
    '1 hash skipped: only strings are loaded from such a file',
  ]);
});

test.each([
  ['\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03', 'compressed (gzip)'],
  ['PK\x03\x04\x14\x00\x06\x00\x08\x00\x00\x00', 'a spreadsheet (xlsx, ods)'],
  ['key=fruit exp=-1 la=1797772774 cas=2 fetch=no cls=1 size=66\n', 'a list of keys as memcached writes it'],
  ['SET fruit "cherry"\n', 'a list of Redis commands'],
  ['fruit\ndessert\nuser:1\n', 'perhaps of keys as `redis-cli --scan` writes them'],
  ['<!DOCTYPE html><html>', 'a web page'],
])('the format of %j is identified', async (text, name) => {
  for (const format of [undefined, 'csv', 'jsonl'] as const) {
    await expect(read(Buffer.from(text, 'latin1'), format)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(name) as string,
    });
  }
});

test.each<[RecordFormat, string, string]>([
  ['jsonl', '{"key": "a", "value": "1"}\nkey=a', 'file, line 2: this is not a JSON object'],
  ['jsonl', '{"key": "a", "value": "1"}\n[]', 'file, line 2: this is not a JSON object'],
  ['jsonl', '\n\n{"value": "1"}', 'line 3: it has no key'],
  ['jsonl', '{"key": "a"}', 'line 1: it has no value'],
  ['jsonl', '{"key": 7, "value": "1"}', 'key is a number, not a string; put it in quotes, like "key": "7"'],
  [
    'jsonl',
    '{"key": "a", "value": {"b": 1}}',
    'value is an object, not a string; put it in quotes, like "value": "{\\"b\\": 1}"',
  ],
  ['jsonl', '{"key": "a", "value": null}', 'value is null'],
  ['jsonl', '{"key": "a", "value": "\\ud83d"}', 'value contains a lone surrogate'],
  ['jsonl', '{"key": "a", "valueBase64": "?"}', 'valueBase64 is not valid base64'],
  ['jsonl', '{"key": "a", "valueBase64": "a"}', 'valueBase64 is truncated'],
  ['jsonl', '{"key": "a", "valueBase64": "Y2hlcn"}', 'valueBase64 is truncated'],
  ['jsonl', '{"key": "a", "value": "1", "valueBase64": "MQ=="}', 'it has value and valueBase64'],
  ['jsonl', '{"key": "a", "value": "1", "ttlMs": -5}', 'ttlMs is -5'],
  ['jsonl', '{"key": "a", "value": "1", "ttlMs": true}', 'ttlMs is true'],
  ['csv', 'key,value,ttlMs\na,1,60.000', 'ttlMs is "60.000"'],
  ['jsonl', '{"key": "a", "value": "1", "ttlMs": [5]}', 'ttlMs is [5]'],
  ['jsonl', '[{"key": "a", "value": "1"},\n{"key": "b", "val', 'line 2: the file is truncated'],
  ['jsonl', '[{"key": "a", "value": "1"},\n', 'the ] of its array is missing'],
  ['csv', 'fruit,cherry', 'line 1: the first row is fruit,cherry. It must name the columns'],
  ['csv', 'x,1\ny,2\nkey,value\na,b', 'the columns key and value are named in line 3; remove line 1 to 2 above it'],
  ['csv', 'x,1\nkey,json\na,[1]', 'the columns key and json are named in line 2; remove line 1 above it'],
  ['csv', 'x,1,eA==\nKey,ttlMs,valueBase64\na,1,YQ==', 'the columns Key and valueBase64 are named in line 2'],
  ['csv', 'key,value,Key\na,b,c', 'there are two columns key'],
  ['csv', 'key,value\na,b\nc', 'line 3: it has 1 fields, the first row has 2'],
  ['csv', 'key,value\na,b,c', 'line 2: it has 3 fields, the first row has 2'],
  ['csv', 'key,field,value\na,f,1\n,g,2', 'line 3: the key is empty'],
  ['csv', 'key,value\na,"b"c', 'line 2: unexpected text after the closing quote'],
  ['csv', 'key,value\na,"b\n\n', 'line 2: a quote is opened here and never closed'],
])('%s %j is refused: %s', async (format, text, message) => {
  await expect(recordsOf(format, text)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(message) as string,
  });
});

test('a missing file is reported by name', async () => {
  await expect(openInput('/nowhere/fruit')).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('/nowhere/fruit cannot be read') as string,
  });
});

test.each([
  ['"ttlMs":9000,', 9_000],
  ['"ttl":"1m",', 60_000],
  ['"ttlMs":-1,', undefined],
  ['', undefined],
])('a dumped TTL that is replaced with `%s` overrides the expiry time', async (edited, ttlMs) => {
  const [key, value] = [Buffer.from('k'), Buffer.from('v')];
  const item = { key, value, version: 1, ttlMs: 7 };
  const line = writeJsonLine(item, 1_000).replace('"ttlMs":7,', edited);
  expect(await recordsOf('jsonl', line)).toEqual([{ key, value, ttlMs }]);
});

test.each([
  '{"key":"k","json": {"2": 1.0, "1": [9223372036854775807, "}"]}}',
  '[{"JSON":\n{"2":1.0,"1":[9223372036854775807,"}"]},"key":"k"}]',
  'key,Json\nk,"{""2"":1.0,""1"":[9223372036854775807,""}""]}"',
])('the document in %j keeps its numbers and its order', async (text) => {
  const { records } = await read(text);
  expect(records.map(({ as, value }) => [as, String(value)])).toEqual([
    ['json', '{"2":1.0,"1":[9223372036854775807,"}"]}'],
  ]);
});

test('a json column beside a value is not loaded, and a null is no document', async () => {
  expect(await shown('key,json,value\nk,{},v\n')).toEqual(['k=v']);
  await expect(read('{"key":"k","json":null}')).rejects.toThrow('json is null');
});
