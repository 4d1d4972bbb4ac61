/**
 * Tests files as users and other programs write them. Each is either read as intended, or rejected with an error that
 * names its format and the remedy.
 */
import { expect, test } from 'vitest';
import { read, formatRecord } from './read.js';

/** Returns "key=value" for each record, and then the notes after a dash. */
async function loaded(name: string, content: string): Promise<string[]> {
  const { records, notes } = await read(content, undefined, undefined, name);
  return [...records.map(formatRecord), ...notes.map((note) => `- ${note}`)];
}

const FRUITS = ['fruit=cherry', 'nut=almond'];
const SINGLE_OBJECT_NOTE = '- map.json is a single object, whose members were loaded as keys and values';

test.each<[what: string, name: string, content: string, expected: readonly string[]]>([
  ['a table of a wiki', 'a.md', '| key | value |\n| --- | :---: |\n| fruit | cherry |\n| nut | almond |\n', FRUITS],
  [
    'what psql prints',
    'a.txt',
    '  key  | value  \n-------+--------\n fruit | cherry\n nut   | almond\n(2 rows)\n\n',
    FRUITS,
  ],
  [
    'what mysql prints',
    'a.txt',
    '+-------+--------+\n| key   | value  |\n+-------+--------+\n| fruit | cherry |\n| nut   | almond |\n+-------+--------+\n2 rows in set (0.00 sec)\n',
    FRUITS,
  ],
  [
    'what sqlite3 prints in its mode box',
    'a.txt',
    '┌───────┬────────┐\n│  key  │ value  │\n├───────┼────────┤\n│ fruit │ cherry │\n│ nut   │ almond │\n└───────┴────────┘\n',
    FRUITS,
  ],
  ['bars with blanks', 'a.txt', 'key   | value\nfruit | cherry\nnut   | almond\n', FRUITS],
  ['quotes and dashes in a drawn table', 'a.md', '| key | value |\n|-|-|\n| "a" | - |\n| - | - |\n', ['"a"=-', '-=-']],
  ['bars without blanks', 'a.txt', 'key|value\nfruit|cherry\nnut|almond \n', ['fruit=cherry', 'nut=almond ', expect.stringMatching(/^- whitespace around cells was kept \(line 3\);/) as string]], // prettier-ignore
  ['blanks before the comma', 'a.csv', 'key ,value\nfruit ,cherry\n"nut" , "almond"\n', FRUITS],
  ['blanks around commas', 'a.csv', ' key , value \n fruit , cherry \nnut,almond\n', FRUITS],
  ['a table of PowerShell', 'a.csv', '#TYPE System.Object\r\n"key","value"\r\n"fruit","cherry"\r\n', ['fruit=cherry']],
  ['the end of a file of DOS', 'a.csv', 'key,value\r\nfruit,cherry\r\n\x1a', ['fruit=cherry']],
  [
    'a hash in rows',
    'a.csv',
    'key,field,value,ttl\ncart:7,apples,2,1h\ncart:7,pears,1,\ncart:8,apples,5,\n',
    ['cart:7={apples: 2, pears: 1} for 3600000 ms', 'cart:8={apples: 5}'],
  ],
  ['a total', 'a.csv', 'key,value\na,1\nTotal,1\n', ['a=1', 'Total=1', '- the last row looks like a total, and was loaded as a key (line 3); if it is one, delete that key']], // prettier-ignore
  ['a key named total', 'a.csv', 'key,value\na,1\ntotal,1\nb,2\n', ['a=1', 'total=1', 'b=2']], // prettier-ignore
  ['NULL of mysql', 'a.tsv', 'key\tvalue\na\tNULL\n', ['a=NULL', '- the value NULL was loaded as the literal text (line 2)']], // prettier-ignore
  ['\\N of PostgreSQL', 'a.tsv', 'key\tvalue\tttl\na\t\\N\t\\N\nb\t1\t\\N\n', ['b=1', '- rows without a value (NULL in a database export) were skipped (line 2)']], // prettier-ignore
  ['line breaks of databases', 'a.tsv', 'key\tvalue\na\tone\\ntwo\nb\t1\nc\t\\\\\n', ['a=one\\ntwo', 'b=1', 'c=\\\\', expect.stringMatching(/^- \\n, .* \(2 rows, from line 2 on\); if they stand for/) as string]], // prettier-ignore
  ['a column whose name has "ttl" in it', 'a.csv', 'key,value,bottle\na,1,x\n', ['a=1', '- columns that are not loaded: bottle']], // prettier-ignore

  [
    'an object of keys and values',
    'map.json',
    '{\n  "fruit": "cherry",\n  "nut": "almond"\n}',
    [...FRUITS, SINGLE_OBJECT_NOTE],
  ],
  ['such an object in one line', 'map.json', '{"fruit":"cherry","nut":"almond"}', [...FRUITS, SINGLE_OBJECT_NOTE]],
  ['objects one behind the other', 'a.json', '{"key":"fruit","value":"cherry"}{"key":"nut","value":"almond"}', FRUITS],
  [
    'lines that were cut out of an array',
    'a.jsonl',
    '{"key":"fruit","value":"cherry"},\n{"key":"nut","value":"almond"}',
    FRUITS,
  ],
  [
    'an export of RIOT',
    'a.json',
    '[{"key":"fruit","type":"string","value":"cherry","ttl":-1,"memoryUsage":0},{"key":"h","type":"hash","value":{"a":"1"}}]',
    ['fruit=cherry', 'h={a: 1}'],
  ],
  ['an export of Consul', 'a.json', '[{"key":"fruit","flags":0,"value":"Y2hlcnJ5"}]', ['fruit=cherry', '- values were read as base64, as `consul kv export` writes them']], // prettier-ignore
  ['fields of another program', 'a.jsonl', '{"key":"fruit","value":"cherry","remarks":"red"}', ['fruit=cherry', '- fields that are not loaded: remarks']], // prettier-ignore

  ['YAML', 'a.yaml', '# settings\nfruit: cherry\nport: 8080\nzip: 01234\nprice: 1.10\nnone:\n', ['fruit=cherry', 'port=8080', 'zip=01234', 'price=1.10', 'none=']], // prettier-ignore
  ['a YAML list', 'a.yml', '- key: fruit\n  value: cherry\n  ttl: 1h\n- key: nut\n  value: "al mond"\n', ['fruit=cherry for 3600000 ms', 'nut=al mond']], // prettier-ignore
  ['.env', 'app.env', '# settings\nFRUIT=cherry # red\nNUT="al #mond"\nexport TOWN=\'Oslo\'\nuser:1=Ana\n', ['FRUIT=cherry', 'NUT=al #mond', 'TOWN=Oslo', 'user:1=Ana']], // prettier-ignore
  ['.env of production', '.env.production', 'FRUIT=cherry', ['FRUIT=cherry']],
  ['.properties', 'a.properties', '# x\n! y\nfruit=cherry\nnut: almond\nlong = one \\\n  two\nurl\\:1 a\\tb\\u00e9\\\\\n', ['fruit=cherry', 'nut=almond', 'long=one two', 'url:1=a\tbé\\']], // prettier-ignore
  [
    'a dump of memcached-tool',
    'a.txt',
    'Dumping memcache contents\nadd fruit 0 3600 6\r\ncherry\r\nadd nut 32 0 8\r\nal\r\nmond\r\nadd old 0 1600000000 1\r\nx\r\n',
    ['fruit=cherry for 3600000 ms', 'nut=al\r\nmond', '- 1 expired key skipped'],
  ],
])('%s is loaded', async (_, name, content, expected) => {
  expect(await loaded(name, content)).toEqual(expected);
});

test.each<[what: string, name: string, content: string, message: string]>([
  [
    'a large number',
    'a.jsonl',
    '{"key":"id","value":12345678901234567890}',
    'put it in quotes, like "value": "12345678901234567890"',
  ],
  [
    'a large number within',
    'a.jsonl',
    '{"key":"id","Value": {"a": [9007199254740993, "}"]}}',
    'like "value": "{\\"a\\": [9007199254740993, \\"}\\"]}"',
  ],
  [
    'a number in a hash',
    'a.jsonl',
    '{"key":"h","hash":{"a":"1","b":1.10}}',
    'b in hash is a number, not a string; put it in quotes, like "b": "1.10"',
  ],
  [
    'a number in an object of keys',
    'a.json',
    '{"price": 1.10}',
    'price is a number, not a string; put it in quotes, like "price": "1.10"',
  ],
  [
    'objects without keys',
    'a.jsonl',
    '{"id":7,"title":"a"}\n{"id":8,"title":"b"}',
    "it has neither key nor value. To keep each object as JSON: jq -c '{key: (.id | tostring), value: tojson}' a.jsonl | dcache kv load -",
  ],
  [
    'an export of MongoDB',
    'a.json',
    '{"_id":{"$oid":"5f1d"},"name":"Ana"}',
    'it has neither key nor value. To keep each object',
  ],
  [
    'an answer around the records',
    'a.json',
    '{"data":[{"key":"fruit","value":"cherry"}],"total":1}',
    "jq -c '.data[]' a.json | dcache kv load -",
  ],
  [
    'an answer of etcd',
    'a.json',
    '{"kvs":[{"key":"Zg==","create_revision":2,"value":"Yw=="}]}',
    "jq -c '.kvs[] | {keyBase64: .key, valueBase64: .value}' a.json",
  ],
  ['a list of pairs', 'a.json', '[["fruit","cherry"],["nut","almond"]]', "jq -c '.[] | {key: .[0], value: .[1]}'"],
  ['JSON with comments', 'a.jsonl', '// fruit\n{"key":"fruit","value":"cherry"}', 'is JSON with comments'],
  [
    'YAML without its name',
    'stdin',
    'fruit: cherry\nnut: almond\n',
    'stdin may be YAML; if so: dcache kv load - --format yaml',
  ],
  [
    'settings without their name',
    'a.txt',
    'FRUIT=cherry\n',
    'a.txt may be settings; if so: dcache kv load a.txt --format env',
  ],
  ['a column between blanks', 'a.txt', 'key     value\nfruit   cherry\n', 'separated by a comma, a tab or a bar'],
  ['a table without names', 'a.csv', 'fruit,cherry\n', 'add such a header row above it'],
  [
    'a value of several lines in a drawn table',
    'a.txt',
    ' key | value \n-----+-------\n a   | one  +\n     | two\n',
    'a.txt, line 3: a value continues on the next line',
  ],
  [
    'a hash in rows apart',
    'a.csv',
    'key,field,value\na,x,1\nb,x,1\na,y,1\n',
    'a.csv, line 4: the fields of this key are not in consecutive rows',
  ],
  ['a value within a value', 'a.yaml', 'a: 1\nb:\n  c: 2\n', 'a.yaml, line 2: the value of b is not a string'],
  ['broken YAML', 'a.yaml', 'a: 1\nb: "2\n', 'a.yaml, line 3: Missing closing'],
  ['what .env leaves open', 'a.env', 'A=1\nCOLOUR=#fff\n', 'a.env, line 2: # may begin a comment here'],
  ['a quote over several lines', 'a.env', 'KEY="one\ntwo"\n', 'a.env, line 1: a quote is opened'],
  ['a time without a unit', 'a.csv', 'key,value,ttl\na,1,60\n', 'ttl is "60", without a unit'],
  ['an invalid time', 'a.csv', 'key,value,ttl\na,1,soon\n', 'ttl is "soon"; a TTL is'],
  ['a time of 0', 'a.csv', 'key,value,ttlMs\na,1,0\n', 'at least 1, or -1 for no expiry'],
  [
    'a dump of memcached-tool that was cut off',
    'a.txt',
    'add a 0 0 1\r\nb\r\nadd b 0 0 10\r\nche',
    'a.txt, line 3: the value of b is truncated',
  ],
])('%s is refused with a remedy', async (_, name, content, message) => {
  await expect(loaded(name, content)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(message) as string,
  });
});

test.each([
  ['1 hour', 3_600_000],
  ['1h30m', 5_400_000],
  ['2 days', 172_800_000],
  ['-1', undefined],
  ['', undefined],
])('a ttl of "%s" is parsed as intended', async (text, ttlMs) => {
  expect((await read(`key,value,ttl\na,1,${text}\n`)).records).toMatchObject([{ ttlMs }]);
});

test('a TTL in seconds may have a fraction', async () => {
  expect((await read('key,value,ttlSeconds\na,1,1.5\nb,1,-1\n')).records).toMatchObject([
    { ttlMs: 1500 },
    { ttlMs: undefined },
  ]);
});
